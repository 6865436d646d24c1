# shellcheck disable=SC2016 # The variables are those of make.
inputs() {
    mkdir -p src/calc tests
    cat >pyproject.toml <<'END'
project = { name = "calc", version = "1.0" }
dependency-groups.dev = ["pytest"]
build-system = { requires = ["hatchling"], build-backend = "hatchling.build" }
tool.pytest.ini_options.addopts = "-q"
END
    cat >src/calc/__init__.py <<'END'
import subprocess
def run(*words):
    return int(subprocess.check_output(["build/calc", *words]))
END
    printf '%s\n\t%s\n' 'build/calc: build/main.o build/gcd.o build/prime.o' '$(CC) -o $@ $^' \
        'build/%.o: src/%.c' '@mkdir -p build' '' '$(CC) -O2 -c -o $@ $<' >Makefile
    echo 'int gcd(int a, int b) { return b ? gcd(b, a % b) : a; }' >src/gcd.c
    echo 'int prime(int n) { for (int d = 2; d * d <= n; d++) if (n % d == 0) return 0; return n > 1; }' >src/prime.c
    cat >src/main.c <<'END'
#include <stdio.h>
#include <stdlib.h>
int gcd(int, int), prime(int);
int main(int count, char **words) {
    printf("%d\n", count == 3 ? gcd(atoi(words[1]), atoi(words[2])) : prime(atoi(words[1])));
}
END
    tests() {
        cat >"tests/test_$1.py" <<END
import calc, math, pytest
@pytest.mark.parametrize("n", range(2, 42))
def test_$1(n):
    assert calc.run($2) == $3
END
    }
    tests gcd 'str(n), "36"' 'math.gcd(n, 36)'
    tests prime 'str(n)' 'all(n % d for d in range(2, n))'
}

check() {
    mkdir local
    cp -r Makefile pyproject.toml src tests local
    make -C local
    [ "$(build/calc 84 36)" = "$(local/build/calc 84 36)" ]
    (cd local && PYTHONPATH=src pytest-3 -q --junitxml all.xml)
    # A case that has passed is an empty element.
    passed() { grep -oh '<testcase [^>]*/>' "$@" | sed 's/ time=.*//' | sort; }
    diff <(passed reports/*.xml) <(passed local/all.xml)
    [ "$(passed reports/*.xml | wc -l)" = 80 ]
}
