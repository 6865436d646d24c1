inputs() { :; }

# The same wheel computes the same bits, unless a variable of this machine, which no task gets, chooses other code.
check() {
    unset "${!OPENBLAS_@}" "${!NPY_@}"
    mkdir local
    (cd local && uv run -q ../train.py)
    cmp weights.npy local/weights.npy
}
