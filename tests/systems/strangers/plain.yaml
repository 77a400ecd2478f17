node:
  program: python3
  args: [plain.py, "{{ node.address }}", "{% for n in peers %}--peer\0{{ n.address }}\0{% endfor %}"]
  ports: { peer: 7000 }
status: { send: role, leads: text == "leader" }
