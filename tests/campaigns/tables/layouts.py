"""Draws known rows, and a random layout for them."""

from dataclasses import dataclass, field
from random import Random

# The decimals of each unit, and its own number formats. A number is the id of a built-in format.
UNITS: dict[str, tuple[int, list[str | int]]] = {
    "EUR": (2, ['#,##0.00 "€"', "[$€-407] #,##0.00", 7, 44]),
    "KES": (2, ['"Ksh"#,##0.00', "[$KES] 0.00", 8]),
    "AED": (2, ['#,##0.00 "د.إ.\u200f"', 44]),
    "JPY": (0, ["[$¥-411]#,##0", 5, 42]),
    "PTS": (0, ['0" pts"', "#,##0"]),
}

# The number formats of identifiers, and the spelling that each should give.
IDENTIFIERS = {
    "General": "{}",
    "#,##0": "{}",
    "#,##0.00": "{}",
    "0.0": "{}",
    "# ##0": "{}",
    "000000000": "{:09}",
    '"gift-"0000': "gift-{:04}",
    '"gift-"#,##0': "gift-{}",
}

NAMES = ["Anna", "Ben", "Carl", "Dora", "Emil", "Fatima", "Goran", "Hana"]
NOTES = ["rent", 'says "hi"; ok', "Müller, Anna", "two\nlines"]


@dataclass
class Formula:
    text: str
    result: float


Value = str | int | float | Formula | None


@dataclass
class Table:
    command: str
    unit: str
    writer: str
    header: list[str] = field(default_factory=list)
    formats: list[str | int] = field(default_factory=list)
    rows: list[list[Value]] = field(default_factory=list)
    titles: list[list[Value]] = field(default_factory=list)
    margin: int = 0
    has_index: bool = False
    separator: str = ","
    flags: list[str] = field(default_factory=list)
    # The identifier and the amount of each row that the author wants to pay. None if no reading is right.
    meant: list[tuple[str, int]] | None = None
    # The reason why the file may be refused, and True if the flags for its total and its unit must overcome that.
    doubt: str | None = None
    can_confirm: bool = True

    @property
    def is_csv(self) -> bool:
        return self.writer.endswith("csv")

    @property
    def has_formulas(self) -> bool:
        return self.writer in ("openpyxl", "xlsxwriter")


class Author:
    """Fills a table step by step. Its columns are the identifier, the amount and any others, until they are shuffled."""

    def __init__(self, random: Random, table: Table) -> None:
        self.random = random
        self.table = table
        self.decimals, self.own_formats = UNITS[table.unit]
        self.order: list[int] = []
        self.amounts: list[int] = []

    def write(self) -> Table:
        self.add_header()
        self.add_rows()
        self.format_amounts()
        if self.table.doubt is None:
            endings = [self.add_nothing, self.add_total, self.add_summary, self.add_late_row]
            if self.table.command == "open":
                endings += [self.add_total_without_sum_word]
            if self.table.has_formulas:
                endings += [self.add_summing_row, self.compute_amounts, self.compute_from_title]
            self.random.choice([self.add_nothing, self.add_total, *endings])()

        table = self.table
        table.header = [table.header[at] for at in self.order]
        table.formats = [table.formats[at] for at in self.order]
        table.rows = [[row[at] for at in self.order] for row in table.rows]
        return table

    def add_header(self) -> None:
        table, choice = self.table, self.random.choice
        if table.command == "run":
            table.header = ["Reference", "Amount", choice(["From", "Debit\naccount"]), choice(["to", "Payee"])]
        else:
            table.header = [choice(["Card", "code", "Card\nnumber"]), choice(["Balance", "Current\nvalue"])]
        table.header += choice([[], ["Comment"]])
        table.formats = ["General"] * len(table.header)
        self.order = self.random.sample(range(len(table.header)), len(table.header))

        table.titles = choice([[], [], [["Report December 2026"], []], [["Printed by", "Anna"]]])
        table.margin = choice([0, 0, 1])
        table.has_index = choice([False, True])
        table.separator = choice(",;\t")

    def add_rows(self) -> None:
        table, random = self.table, self.random
        count = random.randint(3, len(NAMES))
        # After an amount and a comma, a shorter number could be its decimals.
        numbers = random.sample(range(1_000, 10 ** random.choice([4, 6, 8, 12])), count)
        identifiers: list[Value] = random.choice([numbers, numbers, [f"c-{n}" for n in numbers], NAMES[:count]])
        if identifiers is numbers and not table.is_csv:
            table.formats[0] = random.choice(list(IDENTIFIERS))
        spelling = IDENTIFIERS[str(table.formats[0])]

        step = random.choice([1, 10**self.decimals])
        self.amounts = [step * random.randint(1, 200_000) for _ in identifiers]
        table.meant = [(spelling.format(name), amount) for name, amount in zip(identifiers, self.amounts)]
        for name, amount in zip(identifiers, self.amounts):
            accounts = ["A", "ann@A"] if table.command == "run" else []
            table.rows.append([name, self.value(amount), *accounts, random.choice(NOTES)])

    def format_amounts(self) -> None:
        table, random = self.table, self.random
        kind = "plain" if table.is_csv else random.choices(["plain", "own", "label", "foreign"], [4, 6, 1, 1])[0]
        if kind == "own":
            # polars takes no built-in formats.
            usable = [code for code in self.own_formats if isinstance(code, str) or table.writer != "polars"]
            table.formats[1] = random.choice(usable)
        elif kind == "label":
            table.formats[1] = '0.00" credits"'
            table.doubt = "unknown label"
        elif kind == "foreign":
            table.formats[1] = random.choice(['"£"0.00', '"NT$"0.00', '0.00" USD"', "0%"])
            table.flags = ["--amounts-in", table.unit]
            table.doubt, table.can_confirm, table.meant = "other unit", False, None
        elif random.random() < 0.5:
            table.flags = ["--amounts-in", table.unit]
        else:
            table.header[1] += random.choice(" \n") + f"({table.unit})"

    def add_nothing(self) -> None:
        pass

    def add_total(self, rows: int | None = None) -> None:
        rows = rows or len(self.amounts)
        total: Value = self.value(sum(self.amounts[:rows]))
        if self.table.writer == "xlsxwriter":
            total = self.sum_formula(rows)
        self.table.rows.insert(rows, self.labelled(self.random.choice(["Total", "Summe", "Grand total:"]), total))

    def add_total_without_sum_word(self) -> None:
        label = self.random.choice([f"{len(self.amounts)} cards", "Stand 31.12.2026", "Year-end balance", "Q4-2026"])
        self.table.rows.append(self.labelled(label, self.value(sum(self.amounts))))
        self.table.doubt = "total without a word for a sum"

    def add_summary(self) -> None:
        self.add_total()
        label = self.random.choice(["Average", "Issued", "Q4 2026", "Vorjahr"])
        self.table.rows.append(self.labelled(label, self.value(self.random.randint(1, 90_000))))
        self.table.doubt, self.table.can_confirm = "summary below the total", False

    def add_late_row(self) -> None:
        self.add_total(len(self.amounts) - 1)
        self.table.doubt = "row below the total"

    def add_summing_row(self) -> None:
        self.set_formula(-1, self.sum_formula(len(self.amounts) - 1).text, sum(self.amounts[:-1]))
        self.table.doubt = self.table.doubt or "account with a sum"

    def compute_amounts(self) -> None:
        self.amounts[0] = 0
        for at, amount in enumerate(self.amounts):
            self.set_formula(at, f"=SUM(Y{at + 1}:Z{at + 1})+{self.value(amount)}", amount)

    def compute_from_title(self) -> None:
        if self.order.index(1) == 0:
            return
        gap = [None] * (self.order.index(1) - 1)
        self.table.titles = [["Base:", *gap, 20], ["Bonus:", *gap, 5]]
        self.set_formula(1, f"={self.column()}1+{self.column()}2", 25 * 10**self.decimals)

    def set_formula(self, at: int, text: str, amount: int) -> None:
        table = self.table
        assert table.meant
        table.rows[at][1] = Formula(text, self.value(amount))
        table.meant[at] = (table.meant[at][0], amount)
        if table.writer == "openpyxl":
            table.doubt, table.can_confirm = "formula without a result", False

    def sum_formula(self, rows: int) -> Formula:
        cells = [f"{self.column()}{len(self.table.titles) + 2 + at}" for at in range(rows)]
        area = f"{cells[0]}:{cells[-1]}"
        text = self.random.choice([f"SUM({area})", f"SUBTOTAL(9,{area})", "+".join(cells)])
        return Formula(f"={text}", self.value(sum(self.amounts[:rows])))

    def labelled(self, label: str, amount: Value) -> list[Value]:
        return [None, amount, label, None, None] if self.table.command == "run" else [label, amount, None]

    def column(self) -> str:
        return chr(ord("A") + self.table.margin + self.order.index(1))

    def value(self, amount: int) -> float:
        return amount / 10**self.decimals if self.decimals else amount
