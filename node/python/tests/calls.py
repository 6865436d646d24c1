"""Functions for the tests of `Executor`. The devices do not have this module; it goes with the calls."""

import os
import time

import neighbour


def square(number):
    return neighbour.times(number, number)


def nap(seconds):
    time.sleep(seconds)
    return seconds


def crash_at(number, bad):
    if number == bad:
        os._exit(9)
    return number


def long(length):
    print("what a function prints does not disturb", flush=True)
    return b"\xff" * length


class Box:
    def __init__(self, content):
        self.content = content


def same(value):
    return value


class Odd(Exception):
    def __init__(self, one, two):
        super().__init__(f"{one} and {two}")


def fail(kind):
    if kind == "odd":
        # Cannot be built from its text again.
        raise Odd(1, 2)
    raise ValueError("größer", 7)


def log_and_fail(path, seconds):
    with open(path, "a") as log:
        log.write(os.environ["RC_DEVICE"])
    time.sleep(seconds)
    raise ValueError
