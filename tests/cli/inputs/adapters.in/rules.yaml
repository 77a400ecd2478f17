rules: [{ name: slow, do: { delay: 4ms }, for: 1s }]
