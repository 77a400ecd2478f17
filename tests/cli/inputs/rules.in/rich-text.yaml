{\rtf1\ansi
 cluster:}
