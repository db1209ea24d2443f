"""Writes an inventory file with random facts, and prints random conditions on them: draw.py FILE"""

import json
import random
import sys
from pathlib import Path

SCHEMA = "https://choria.io/schemas/choria/discovery/v1/inventory_file.json"
VALUES: list[object] = [
    *["7", "8", "12", "8.10", "8.10.1", "Debian", "debian", "a=b", "", "true", "no"],
    *[0, 8, 12, 0.5, -1, 2**33, True, False, None, ["Debian", 8], {"family": "Debian"}],
]
PATHS = ["os", "os.family", "os.release.major", "os.f*", "Up", "list.0", "list.#", r"a\.b", "no"]
OPERATORS = ["=", "!=", "<", ">", "<=", ">=", "=~"]
WANTED = ["8", "9", "0.5", "8.9", "8.10.1", "DEBIAN", "true", "no", "/^deb/", "/8|e/", "/a=b/"]


def node(chance: random.Random, number: int) -> dict[str, object]:
    family, major, up, first, second, dotted = chance.choices(VALUES, k=6)
    facts = {
        "os": {"family": family, "release": {"major": major}},
        "Up": up,
        "list": [first, second],
        "a.b": dotted,
    }
    return {
        "name": f"random{number}.example.net",
        "collectives": ["office"],
        "facts": facts,
        "classes": ["choria::service"],
        "agents": ["rpcutil"],
    }


def main(file: str) -> None:
    chance = random.Random(1)
    nodes = [node(chance, number) for number in range(20)]
    Path(file).write_text(json.dumps({"$schema": SCHEMA, "nodes": nodes}))
    for _ in range(100):
        print(chance.choice(PATHS) + chance.choice(OPERATORS) + chance.choice(WANTED))


main(sys.argv[1])
