inputs() { :; }

# The same wheel computes the same bits.
check() {
    mkdir local
    (cd local && uv run -q ../train.py)
    cmp weights.npy local/weights.npy
}
