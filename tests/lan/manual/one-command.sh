# An unsorted list.
printf '%s\n' Linus Ada Grace > names.txt
