"""Compares tables with Python's csv module: `write SEED` prints generated cases, `read SEPARATOR` parses its input."""

import csv
import io
import json
import random
import sys

PIECES = [
    "a",
    "Zz",
    "0",
    "-1.5",
    "0,5",
    ",",
    ";",
    "\t",
    "|",
    '"',
    "'",
    "\n",
    "\r\n",
    " ",
    "ö",
    "€",
    "$(x)",
    "{p}",
    "=",
    "\\",
]


def case(dice: random.Random) -> dict[str, object]:
    encoding = dice.choice(["utf-8", "utf-8-sig", "utf-16", "cp1252"])
    # Three letters in a row that are not ASCII count as another script.
    pieces = [piece + "x" if not piece.isascii() else piece for piece in PIECES]
    pieces += [] if encoding == "cp1252" else ["数据", "𝄞"]
    names = ["p", "learning rate", "a,b", "Größe;x", "z"][: dice.randint(1, 5)]
    dice.shuffle(names)
    quoting = dice.choice([csv.QUOTE_MINIMAL, csv.QUOTE_ALL])
    cells = ["".join(dice.choices(pieces, k=dice.randint(0, 4))) for _ in range(8 * len(names))]
    cells = cells if quoting == csv.QUOTE_ALL else [cell.strip() for cell in cells]
    rows = [cells[at : at + len(names)] for at in range(0, len(cells), len(names))] + [["end"] * len(names)]
    separator, text = dice.choice(",;\t"), io.StringIO()
    if dice.random() < 0.2:
        text.write(f"sep={separator}\r\n")
    writer = csv.writer(text, delimiter=separator, quoting=quoting, lineterminator=dice.choice(["\r\n", "\n"]))
    writer.writerows(dice.choice([[], [["Runs of May, 2nd; final"], []], [["Title"] + [""] * (len(names) - 1)]]))
    writer.writerow(names)
    for row in rows:
        writer.writerows([row, *dice.choice([[], [], [[]], [[""] * len(names)]])])
    return {"bytes": list(text.getvalue().encode(encoding)), "names": names, "rows": [row for row in rows if any(row)]}


if sys.argv[1] == "write":
    print(json.dumps([case(random.Random(int(sys.argv[2]) + number)) for number in range(500)]))
else:
    lines = io.TextIOWrapper(sys.stdin.buffer, encoding="utf-8", newline="")
    print(json.dumps(list(csv.reader(lines, delimiter=sys.argv[2], strict=True))))
