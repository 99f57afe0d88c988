"""Everyday work of a Python program, for ``interpreter.py``; prints the processor seconds that it took."""

import json
import re
import time


class Reading:
    def __init__(self, sensor, value):
        self.sensor, self.value = sensor, value

    def scaled(self, factor):
        return self.value * factor + 0.5


def count(rounds):
    totals = {}
    for number in range(rounds * 20_000):
        totals[number % 997] = totals.get(number % 997, 0) + number


def convert(rounds):
    rows = [{"name": f"sensor-{number}", "values": [number, number / 3, None]} for number in range(500)]
    for _ in range(rounds * 2):
        json.loads(json.dumps(rows))


def search(rounds):
    lines = [f"10.0.{number % 7}.{number % 251} GET /page/{number} 200" for number in range(2000)]
    for _ in range(rounds):
        sorted(re.match(r"(\S+) \w+ (\S+)", line)[2].upper().split("/")[-1] for line in lines)


def call(rounds):
    for _ in range(rounds):
        sum(Reading("a", number).scaled(1.5) for number in range(6000))


def main(rounds):
    began = time.process_time()
    for work in (count, convert, search, call):
        work(rounds)
    print(time.process_time() - began)


if __name__ == "__main__":
    import sys

    main(int(sys.argv[1]))
