# Three log files.
for month in march april may; do seq 1000 > "$month.log"; done
