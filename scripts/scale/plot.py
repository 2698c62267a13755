"""Lines over two logarithmic axes, as SVG. Each line has a colour (Okabe and Ito's) and a marker, so that it can be told without either."""

import dataclasses
import html
import math

WIDTH, HEIGHT = 820, 400
LEFT, RIGHT, TOP, BOTTOM = 70, 610, 44, 346
COLOURS = ["#0072b2", "#56b4e9", "#d55e00", "#009e73", "#cc79a7"]
# Around the origin.
MARKERS = [
    "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0z", "M-3.5-3.5h7v7h-7z", "M0-5l4.5 8h-9z", "M0-5l5 5-5 5-5-5z", "M0 5l4.5-8h-9z",
]


@dataclasses.dataclass(frozen=True)
class Line:
    name: str
    points: list[tuple[float, float]]
    # A limit and no measurement: dashed, black and without markers.
    is_bound: bool = False


def ticks(low: float, high: float) -> list[float]:
    """Round numbers from one at or below `low` to one above `high`; fewer in a decade where there are many decades."""
    steps = (1, 1.5, 2, 3, 5, 7) if high / low < 8 else (1, 2, 5) if high / low < 1_000 else (1,)
    rounds = [step * 10.0**power for power in range(math.floor(math.log10(low)), math.ceil(math.log10(high)) + 2) for step in steps]
    first, last = max(each for each in rounds if each <= low), min(each for each in rounds if each > high)
    return [each for each in rounds if first <= each <= last]


def place(value: float, axis: list[float], start: float, end: float) -> float:
    if axis[0] == axis[-1]:
        return (start + end) / 2
    return round(start + (end - start) * math.log(value / axis[0]) / math.log(axis[-1] / axis[0]), 1)


def text(x: float, y: float, words: str, anchor: str = "middle", more: str = "") -> str:
    return f'<text x="{x}" y="{y}" text-anchor="{anchor}"{more}>{html.escape(words)}</text>'


def stroke(line: Line, number: int, points: list[tuple[float, float]], marked: list[tuple[float, float]]) -> list[str]:
    colour = "#1b1f24" if line.is_bound else COLOURS[number % len(COLOURS)]
    dashes = ' stroke-dasharray="5 4"' if line.is_bound else ""
    parts = [f'<polyline points="{" ".join(f"{x},{y}" for x, y in points)}" fill="none" stroke="{colour}" stroke-width="2"{dashes}/>']
    if not line.is_bound:
        parts += [f'<path transform="translate({x} {y})" d="{MARKERS[number % len(MARKERS)]}" fill="{colour}"/>' for x, y in marked]
    return parts


def plot(title: str, x_title: str, y_title: str, lines: list[Line]) -> str:
    """The picture. Points that are not above zero have no place in it."""
    shown = [[(x, y) for x, y in line.points if x > 0 and y > 0] for line in lines]
    xs = sorted({x for points in shown for x, _ in points}) or [1.0]
    values = [y for points in shown for _, y in points] or [1.0]
    ys = ticks(min(values), max(values))
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}" role="img" '
        'font-family="sans-serif" font-size="13" fill="#1b1f24">',
        f"<title>{html.escape(title)}</title>",
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>',
        text(LEFT, 24, title, "start", ' font-size="15" font-weight="bold"'),
        text((LEFT + RIGHT) / 2, BOTTOM + 42, x_title),
        text(-(TOP + BOTTOM) / 2, 18, y_title, more=' transform="rotate(-90)"'),
    ]
    for value in xs:
        x = place(value, xs, LEFT + 14, RIGHT - 14)
        parts += [f'<path d="M{x} {TOP}V{BOTTOM}" stroke="#e4e8ec"/>', text(x, BOTTOM + 19, f"{value:,g}")]
    for value in ys:
        y = place(value, ys, BOTTOM, TOP)
        parts += [f'<path d="M{LEFT} {y}H{RIGHT}" stroke="#e4e8ec"/>', text(LEFT - 7, round(y + 4, 1), f"{value:,g}", "end")]
    # The first line is what the picture is about, and lies on top.
    for number, line in reversed(list(enumerate(lines))):
        points = [(place(x, xs, LEFT + 14, RIGHT - 14), place(y, ys, BOTTOM, TOP)) for x, y in shown[number]]
        y = TOP + 10 + 24 * number
        parts += stroke(line, number, points, points) + stroke(line, number, [(RIGHT + 16, y), (RIGHT + 46, y)], [(RIGHT + 31, y)])
        parts.append(text(RIGHT + 54, y + 4, line.name, "start"))
    return "\n".join([*parts, "</svg>", ""])
