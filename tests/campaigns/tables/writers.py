"""Saves a table with each library, in the way that its users do."""

from pathlib import Path

import openpyxl
import pandas
import polars
import xlsxwriter
from layouts import Formula, Table
from openpyxl.styles.numbers import BUILTIN_FORMATS
from xlsxwriter.worksheet import Worksheet


def with_openpyxl(table: Table, path: Path) -> None:
    book = openpyxl.Workbook()
    for row, values in enumerate([*table.titles, table.header, *table.rows]):
        for column, value in enumerate(values):
            cell = book.active.cell(row + 1, table.margin + column + 1)
            cell.value = value.text if isinstance(value, Formula) else value
            if row > len(table.titles):
                cell.number_format = BUILTIN_FORMATS.get(table.formats[column], table.formats[column])
    book.save(path)


def with_xlsxwriter(table: Table, path: Path) -> None:
    with xlsxwriter.Workbook(path) as book:
        sheet = book.add_worksheet()
        format_columns(table, book, sheet, table.margin)
        write_titles(table, sheet)
        for row, values in enumerate([table.header, *table.rows], len(table.titles)):
            for column, value in enumerate(values, table.margin):
                if isinstance(value, Formula):
                    sheet.write_formula(row, column, value.text, None, value.result)
                else:
                    sheet.write(row, column, value)


def with_pandas(table: Table, path: Path) -> None:
    frame = pandas.DataFrame(table.rows, columns=table.header, dtype=object)
    if table.is_csv:
        frame.to_csv(path, sep=table.separator, index=table.has_index)
        return

    with pandas.ExcelWriter(path, engine="xlsxwriter") as writer:
        frame.to_excel(writer, index=table.has_index, startrow=len(table.titles), startcol=table.margin)
        format_columns(table, writer.book, writer.sheets["Sheet1"], table.margin + table.has_index)
        write_titles(table, writer.sheets["Sheet1"])


def with_polars(table: Table, path: Path) -> None:
    frame = polars.DataFrame(dict(zip(table.header, map(list, zip(*table.rows)))), strict=False)
    if table.is_csv:
        frame.write_csv(path, separator=table.separator, decimal_comma=table.separator == ";")
        return

    with xlsxwriter.Workbook(path) as book:
        sheet = book.add_worksheet()
        formats = {title: code for title, code in zip(table.header, table.formats) if code != "General"}
        frame.write_excel(book, sheet, position=(len(table.titles), table.margin), column_formats=formats)
        write_titles(table, sheet)

        # A label makes polars write all identifiers as text, so put the numbers back.
        for column, (dtype, code) in enumerate(zip(frame.dtypes, table.formats)):
            if dtype == polars.String:
                values = [row[column] for row in table.rows]
                style = book.add_format({"num_format": code})
                sheet.write_column(len(table.titles) + 1, table.margin + column, values, style)


def format_columns(table: Table, book: xlsxwriter.Workbook, sheet: Worksheet, first: int) -> None:
    for column, code in enumerate(table.formats, first):
        sheet.set_column(column, column, 20, book.add_format({"num_format": code}))


def write_titles(table: Table, sheet: Worksheet) -> None:
    for row, values in enumerate(table.titles):
        sheet.write_row(row, table.margin, values)


WRITERS = {
    "openpyxl": with_openpyxl,
    "xlsxwriter": with_xlsxwriter,
    "pandas": with_pandas,
    "pandas csv": with_pandas,
    "polars": with_polars,
    "polars csv": with_polars,
}
