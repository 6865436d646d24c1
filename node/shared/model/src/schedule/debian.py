"""Prints debian.txt: generated cron expressions with their next runs in UTC, as cronsim finds them, which imitates
Debian's cron. Usage: pip install cronsim==2.9; python3 debian.py [CASES [SEED]] > debian.txt"""

import random
import sys
from datetime import datetime, timedelta
from itertools import islice

from cronsim import CronSim, CronSimError

cases, seed = ([int(word) for word in sys.argv[1:]] + [300, 1][len(sys.argv) - 1 :])[:2]
random.seed(seed)
MONTHS = ["-", "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
DAYS = ["sun", "mon", "tue", "wed", "thu", "fri", "sat", "7"]


def part(low, high, names):
    name = (lambda number: names[number]) if names and random.random() < 0.3 else str
    first, last = sorted(random.randint(low, high) for _ in range(2))
    step = random.randint(1, random.choice([4, high - low + 1 - (names is DAYS)]))
    span = f"{name(first)}-{name(last)}"
    return random.choice([name(first), name(last), span, f"{span}/{step}", f"*/{step}"])


def field(low, high, names=None):
    count = random.choice([0, 0, 1, 1, 1, 2, 3])
    return ",".join(part(low, high, names) for _ in range(count)) or "*"


print("# Made by debian.py: the expression | a time | the next three runs after it")
while cases:
    when = " ".join([field(0, 59), field(0, 23), field(1, 31), field(1, 12, MONTHS), field(0, 7, DAYS)])
    start = datetime(2027, 1, 1) + timedelta(minutes=random.randrange(2 * 365 * 24 * 60))
    try:
        runs = list(islice(CronSim(when, start), 3))
    except CronSimError:
        continue
    if len(runs) == 3:
        print(when, "|", f"{start:%FT%R}Z", "|", *(f"{run:%FT%R}Z" for run in runs))
        cases -= 1
