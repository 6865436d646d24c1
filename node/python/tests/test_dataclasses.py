"""Dataclasses as payloads and results."""

from __future__ import annotations

import enum
import json
import unittest
from dataclasses import dataclass, field, make_dataclass
from pathlib import Path
from typing import Any, Literal, Optional

from rc_node import _calls
from rc_node._dataclasses import Mismatch, read_payload, read_result


class Format(enum.Enum):
    PNG = "png"


@dataclass
class Size:
    width: int

    def __post_init__(self):
        if self.width < 0:
            raise ValueError("the width is negative")


@dataclass
class Job:
    photo: Path
    sizes: list[Size] = field(default_factory=list)
    crop: Optional[tuple[int, float]] = None  # noqa: UP045, because Python 3.9 evaluates this
    by_page: dict[int, Size] = field(default_factory=dict)
    tags: frozenset[str] = frozenset()
    format: Format = Format.PNG
    mode: Literal["fit", "fill"] = "fit"
    extra: Any = None
    steps: int = field(default=0, init=False)


class Conversion(unittest.TestCase):
    def test_an_instance_survives_json(self):
        job = Job(Path("a.jpg"), [Size(1)], (2, 0.5), {-3: Size(4)}, frozenset("ab"), mode="fill", extra={"a": [1]})

        self.assertEqual(read_payload(Job, json.loads(_calls.encode(job))), job)

    def test_a_field_without_a_type_takes_any_value(self):
        untyped = make_dataclass("Untyped", ["n", ("size", Size)])

        self.assertEqual(read_payload(untyped, {"n": [1], "size": {"width": 2}}), untyped([1], Size(2)))

    def test_a_mismatch_names_its_field(self):
        for fields, expected in [
            ({"photo": 7}, "`payload.photo` must be a string, not 7"),
            ({"sizes": [{"width": True}]}, "`payload.sizes[0].width` must be a whole number, not True"),
            ({"sizes": [{}]}, "`payload.sizes[0].width` is missing"),
            ({"sizes": [{"width": 1, "hight": 2}]}, "`payload.sizes[0].hight` is an unknown field; Size has: width"),
            ({"sizes": [{"width": -1}]}, "`payload.sizes[0]` is invalid: the width is negative"),
            ({"sizes": "S"}, "`payload.sizes` must be a list, not 'S'"),
            ({"crop": [1]}, "`payload.crop` must be a list of 2 items, not [1]"),
            ({"by_page": {"x": {"width": 1}}}, "`payload.by_page.x` must be a whole number, not 'x'"),
            ({"format": "gif"}, "`payload.format` must be one of 'png', not 'gif'"),
            ({"mode": None}, "`payload.mode` must be one of 'fit', 'fill', not None"),
        ]:
            with self.subTest(fields), self.assertRaises(Mismatch) as raised:
                read_payload(Job, {"photo": "a", **fields})
            self.assertEqual(str(raised.exception), expected)

    def test_a_result_may_have_further_fields(self):
        self.assertEqual(read_result(list[Size], [{"width": 1, "height": 2}]), [Size(1)])
