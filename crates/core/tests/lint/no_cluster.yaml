# expect: error -: the rule file has no `cluster`
rules: []
