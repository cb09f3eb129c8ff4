"""A preprocessor of mdbook that brings the pages at the top of the repository into the book.

The links of all pages are written for the repository. This script makes them work in the site, too. A link to a file
that the site lacks, such as source code, becomes plain text. A link that shows the name of a file shows its title.
"""

import json
import posixpath
import re
import sys
from collections.abc import Iterator
from typing import Any

# The title of each page, by its path relative to `docs`.
Titles = dict[str, str]

LINK = re.compile(r"(!?)\[([^\[\]]*)\]\(([^)#\s]*)(#[^)\s]*)?\)")


def chapters(items: list[Any]) -> Iterator[Any]:
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def place_in_site(path: str, pages: Titles) -> str | None:
    """Returns the path in the site for a path relative to `docs`, or None if the site lacks that file."""
    if path == "../README.md":
        return "index.md"
    if path in pages:
        return path.removeprefix("../").lower()
    return None if path.startswith("../") else path


def with_links_of_site(text: str, source: str, page: str, pages: Titles) -> str:
    def replace(link: re.Match[str]) -> str:
        image, label, path, anchor = link.groups("")
        if not path or "://" in path:
            return link[0]
        in_repository = posixpath.normpath(posixpath.join("/docs", posixpath.dirname(source), path))
        in_docs = posixpath.relpath(in_repository, "/docs")
        target = place_in_site(in_docs, pages)
        if label.endswith(".md"):
            label = pages.get(in_docs, label)
        if target is None or posixpath.isdir(posixpath.join("docs", target)):
            return label
        return f"{image}[{label}]({posixpath.relpath(target, posixpath.dirname(page) or '.')}{anchor})"

    # Every second piece is a block of code.
    pieces = text.split("```")
    pieces[::2] = [LINK.sub(replace, prose) for prose in pieces[::2]]
    return "```".join(pieces)


def main() -> None:
    # mdbook first asks if its renderer is supported.
    if sys.argv[1:2] == ["supports"]:
        return
    _, book = json.load(sys.stdin)
    pages = {chapter["path"]: chapter["name"] for chapter in chapters(book["items"])}
    for chapter in chapters(book["items"]):
        source = chapter["path"]
        chapter["path"] = place_in_site(source, pages)
        chapter["content"] = with_links_of_site(chapter["content"], source, chapter["path"], pages)
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
