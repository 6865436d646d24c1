//! Sixty-four common snippets. Each gives the same value as CPython, or an error that says what is missing, but never a
//! wrong value.

use super::run;
use crate::handlers::python::message::EvalFailure;
use serde_json::Value;

/// Topic, code, and CPython's value as JSON.
const SNIPPETS: [(&str, &str, &str); 64] = [
    ("sum of a range", "sum(range(101))", "5050"),
    ("list comprehension", "[x * x for x in range(5) if x % 2]", "[1, 9]"),
    ("nested comprehension", "[[i * j for j in range(3)] for i in range(2)]", "[[0, 0, 0], [0, 1, 2]]"),
    ("dict comprehension", "{k: v for v, k in enumerate('ab')}", "{\"a\": 0, \"b\": 1}"),
    ("set comprehension", "sorted({x % 3 for x in range(10)})", "[0, 1, 2]"),
    ("generator expression", "sum(x * x for x in range(10))", "285"),
    (
        "lambda with default, star, keywords",
        "(lambda a, b=2, *c, **d: [a, b, c, d])(1, 3, 4, z=5)",
        "[1, 3, [4], {\"z\": 5}]",
    ),
    ("map and filter", "[list(map(str, [1, 2])), list(filter(None, [0, 1]))]", "[[\"1\", \"2\"], [1]]"),
    ("f-string formats", "f'{3.14159:.2f} {42:05d} {\"x\":>3}'", "\"3.14 00042   x\""),
    ("f-string with the expression", "x = 3\nf'{x=}'", "\"x=3\""),
    ("str.format", "'{} {n}'.format(1, n=2)", "\"1 2\""),
    ("percent format", "'%s %d' % ('a', 1)", "\"a 1\""),
    ("large integers", "str(2**200)", "\"1606938044258990275541962092341162602522202993782792835301376\""),
    ("modular power", "pow(7, 100, 13)", "9"),
    ("factorial", "import math\nmath.factorial(20)", "2432902008176640000"),
    ("math: roots", "import math\n[math.sqrt(16), math.hypot(3, 4)]", "[4.0, 5.0]"),
    ("math: products", "import math\nmath.prod([1, 2, 3, 4])", "24"),
    ("sorted by key", "sorted(['bb', 'a', 'ccc'], key=len, reverse=True)", "[\"ccc\", \"bb\", \"a\"]"),
    ("max by key", "max(['aa', 'b'], key=len)", "\"aa\""),
    ("dict merge", "{'a': 1} | {'b': 2}", "{\"a\": 1, \"b\": 2}"),
    (
        "dict methods",
        "d = {'a': 1}\nd.update(b=2)\n[list(d.items()), d.get('c', 0), d.pop('a'), d.setdefault('e', 5)]",
        "[[[\"a\", 1], [\"b\", 2]], 0, 1, 5]",
    ),
    (
        "set operations",
        "[sorted({1, 2} | {3}), sorted({1, 2} & {2}), sorted({1, 2} - {2}), sorted({1, 2} ^ {2, 3})]",
        "[[1, 2, 3], [2], [1], [1, 3]]",
    ),
    ("slicing", "['abcdef'[1:-1:2], [1, 2, 3][::-1], (1, 2, 3)[-2:]]", "[\"bd\", [3, 2, 1], [2, 3]]"),
    (
        "str: case and split",
        "['Hello World'.title(), ' a b '.strip(), 'a,b'.split(','), 'abc'.upper(), 'x'.zfill(3)]",
        "[\"Hello World\", \"a b\", [\"a\", \"b\"], \"ABC\", \"00x\"]",
    ),
    ("str: folding", "'Straße'.casefold()", "\"strasse\""),
    ("bytes", "list(bytes([104, 105]))", "[104, 105]"),
    ("ternary and chained comparison", "'yes' if 1 < 2 <= 2 else 'no'", "\"yes\""),
    ("any and all", "[any([0, 1]), all([1, 0])]", "[true, false]"),
    (
        "zip and enumerate",
        "[list(zip('ab', [1, 2])), list(enumerate('ab', 1))]",
        "[[[\"a\", 1], [\"b\", 2]], [[1, \"a\"], [2, \"b\"]]]",
    ),
    ("star unpacking", "a, *b, c = [1, 2, 3, 4]\n[a, b, c]", "[1, [2, 3], 4]"),
    ("star arguments", "def f(*a, **k):\n    return [a, k]\nf(*[1, 2], **{'z': 3})", "[[1, 2], {\"z\": 3}]"),
    ("walrus", "[y for x in range(4) if (y := x * 2) > 2]", "[4, 6]"),
    (
        "try, except, finally",
        "r = []\ntry:\n    1 / 0\nexcept ZeroDivisionError as e:\n    r.append(str(e))\nfinally:\n    r.append('end')\nr",
        "[\"division by zero\", \"end\"]",
    ),
    (
        "while and def",
        "def collatz(n):\n    s = 0\n    while n != 1:\n        n = n // 2 if n % 2 == 0 else 3 * n + 1\n        s += 1\n    return s\ncollatz(27)",
        "111",
    ),
    (
        "closure and nonlocal",
        "def c():\n    n = 0\n    def i():\n        nonlocal n\n        n += 1\n        return n\n    return i\nf = c()\nf()\nf()",
        "2",
    ),
    ("generator function", "def g():\n    yield 1\n    yield 2\nlist(g())", "[1, 2]"),
    (
        "class",
        "class P:\n    def __init__(self, x):\n        self.x = x\n    def twice(self):\n        return self.x * 2\nP(4).twice()",
        "8",
    ),
    (
        "inheritance",
        "class A:\n    def f(self):\n        return 'a'\nclass B(A):\n    def f(self):\n        return super().f() + 'b'\nB().f()",
        "\"ab\"",
    ),
    (
        "decorator",
        "def d(f):\n    def w(x):\n        return f(x) + 1\n    return w\n@d\ndef f(x):\n    return x * 2\nf(4)",
        "9",
    ),
    ("match", "match [1, 2]:\n    case [a, b]:\n        r = a + b\nr", "3"),
    ("json", "import json\njson.loads(json.dumps({'a': [1, None, True]}))", "{\"a\": [1, null, true]}"),
    (
        "re",
        "import re\n[re.findall(r'\\d+', 'a1b22'), re.sub(r'(\\w)-(\\w)', r'\\2\\1', 'a-b')]",
        "[[\"1\", \"22\"], \"ba\"]",
    ),
    ("datetime", "import datetime\nstr(datetime.date(2024, 2, 28) + datetime.timedelta(days=2))", "\"2024-03-01\""),
    ("statistics", "import statistics\nstatistics.mean([1, 2, 3, 4])", "2.5"),
    (
        "itertools",
        "import itertools\nlist(itertools.combinations('abc', 2))",
        "[[\"a\", \"b\"], [\"a\", \"c\"], [\"b\", \"c\"]]",
    ),
    ("functools", "import functools\nfunctools.reduce(lambda a, b: a * b, [1, 2, 3, 4])", "24"),
    ("collections", "import collections\ndict(collections.Counter('aab'))", "{\"a\": 2, \"b\": 1}"),
    (
        "hashlib",
        "import hashlib\nhashlib.sha256(b'a').hexdigest()",
        "\"ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb\"",
    ),
    ("random", "import random\nrandom.seed(1)\n0 <= random.random() < 1", "true"),
    ("decimal", "from decimal import Decimal\nstr(Decimal('0.1') + Decimal('0.2'))", "\"0.3\""),
    ("fractions", "from fractions import Fraction\nstr(Fraction(1, 3) + Fraction(1, 6))", "\"1/2\""),
    ("base64", "import base64\nbase64.b64encode(b'hi').decode()", "\"aGk=\""),
    ("string", "import string\nstring.ascii_lowercase", "\"abcdefghijklmnopqrstuvwxyz\""),
    ("complex", "abs(3 + 4j)", "5.0"),
    ("divmod and round", "[divmod(-7, 2), round(2.5), round(2.567, 2)]", "[[-4, 1], 2, 2.57]"),
    ("isinstance and callable", "[isinstance(1, int), callable(len)]", "[true, true]"),
    ("chr, ord, join", "''.join(chr(ord(c) + 1) for c in 'HAL')", "\"IBM\""),
    ("bit operations", "[6 & 3, 6 | 3, 6 ^ 3, ~6, 1 << 10, (255).bit_length()]", "[2, 7, 5, -7, 1024, 8]"),
    ("float repr", "[0.1 + 0.2, 1e100, 1.0]", "[0.30000000000000004, 1e+100, 1.0]"),
    ("print", "print('hi')", "null"),
    ("eval", "eval('1 + 2')", "3"),
    (
        "primes",
        "[n for n in range(2, 30) if all(n % d for d in range(2, int(n**0.5) + 1))]",
        "[2, 3, 5, 7, 11, 13, 17, 19, 23, 29]",
    ),
    (
        "matrix product",
        "a = [[1, 2], [3, 4]]\n[[sum(x * y for x, y in zip(r, c)) for c in zip(*a)] for r in a]",
        "[[7, 10], [15, 22]]",
    ),
    (
        "dataclass",
        "from dataclasses import dataclass\n@dataclass\nclass P:\n    x: int\n    y: int = 2\nstr(P(1))",
        "\"P(x=1, y=2)\"",
    ),
];

/// Snippets that this interpreter does not support, with a part of the error. Remove an entry here when an update of
/// the interpreter adds support.
const REFUSED: [(&str, &str); 8] = [
    ("bytes", "cannot convert 'list' object to bytes"),
    ("generator function", "yield expressions"),
    ("inheritance", "class inheritance"),
    ("statistics", "No module named 'statistics'"),
    ("fractions", "No module named 'fractions'"),
    ("string", "No module named 'string'"),
    ("isinstance and callable", "name 'callable' is not defined"),
    ("bit operations", "no attribute 'bit_length'"),
];

#[test]
fn everyday_snippets_give_what_python_gives_or_say_what_is_missing() {
    for (name, code, expected) in SNIPPETS {
        let expected: Value = serde_json::from_str(expected).unwrap();
        let got = run(code);
        match REFUSED.iter().find(|(refused, _)| *refused == name) {
            None => assert_eq!(got.map(|value| value.result), Ok(expected), "{name}: {code}"),
            Some((_, words)) => {
                let (failure, message) = got.unwrap_err();
                assert_eq!(failure, EvalFailure::Raised, "{name}");
                assert!(message.contains(words) && message.contains("a subset of Python"), "{name}: {message}");
            }
        }
    }
    for name in REFUSED.iter().map(|(name, _)| name) {
        assert!(SNIPPETS.iter().any(|(known, ..)| known == name), "{name}");
    }
}
