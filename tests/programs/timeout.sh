timeout 0.2 sleep 600 || echo "went on after $?"
