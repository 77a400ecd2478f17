# expect: error 2:1: expected a rule file to be a map of keys and values, found a list
- name: x
