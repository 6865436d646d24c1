inputs() { :; }

check() {
    sums=$(python3 -c 'print([sum(range(column, 75_000_000, 4)) for column in range(4)])')
    grep -Fx "sums: $sums" "$REPOSITORY/node/docs/recipe-dask.md"
}
