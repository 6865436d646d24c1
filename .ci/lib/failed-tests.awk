# The first three failed tests in a log of `cargo test`, each with its panic and its command, the number of the others, and
# the tests that never ended.
/^ +Running unittests/ { program = "--lib" }
/^ +Running [^u]/ { program = $NF; sub(/.*\//, "--test ", program); sub(/-[0-9a-f]+\)$/, "", program) }
/^ +Doc-tests/ { program = "--doc" }
/^test .* has been running for over/ { hangs[$2] }
/^test .* \.\.\. / { delete hangs[$2] }
/^---- .* stdout ----$/ {
    test = program " -- --include-ignored --exact " $2
    if (!(test in why)) { tests[++count] = test; why[test] = "" }
    lines = 0
}
/panicked at/ && test && why[test] == "" { lines = 5 }
/stack backtrace:|RUST_BACKTRACE|^failures:/ { lines = 0 }
# The values of a failed comparison follow its message, however long that is.
lines > 0 || (test && why[test] != "" && /^ *(left|right): / && values[test]++ < 2) {
    why[test] = why[test] "  " substr($0, 1, 300) "\n"; lines--
}
END {
    for (i = 1; i <= count && i <= 3; i++)
        printf "%s  RC_TEST_PART=%s RC_SOAK_SEED=%s cargo test --workspace %s\n",
            why[tests[i]], ENVIRON["RC_TEST_PART"], ENVIRON["RC_SOAK_SEED"], tests[i]
    if (count > 3) printf "and %d more\n", count - 3
    for (test in hangs) printf "  %s has not ended\n", test
}
