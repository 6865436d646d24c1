dir=$(mktemp -d)
file=$(mktemp)
echo text >"$file"
mv "$file" "$dir/a"
cat "$dir/a"
rm -r "$dir"
