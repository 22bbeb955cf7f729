"""MkDocs hooks that let pages be written for a checkout and for GitHub, and work on the site.

Pages link to examples, benchmark results and other READMEs by relative paths, which work in a
checkout.  The site has no repository to point to, so it includes each such file below source/.
Markdown becomes a page, and its links are followed too.  An image is copied, a directory becomes
a list of its files, and any other file becomes a page that shows its text.

A link to a missing file is left as it is, so that MkDocs reports it.
"""

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, InclusionLevel

TOP = Path(__file__).resolve().parents[2]
IMAGES = (".png", ".svg")
LANGUAGES = {".c": "c", ".go": "go", ".py": "python", ".sql": "sql", ".yaml": "yaml"}
NOT_SEARCHED = "---\nsearch:\n  exclude: true\nhide: [navigation, toc]\n---\n"

# Code is matched too, so that nothing in it is taken for a link.
CODE_OR_LINK = re.compile(
    r"^```(?s:.*?)^```|`[^`\n]*`|(?<=\]\()(?!\w+:)(?P<path>[^)#\s]+)(?=[#)])", re.MULTILINE
)
CODE_OR_NESTED_ITEM = re.compile(r"^```(?s:.*?)^```|^(?P<indent> {2,3})(?=- |\d\. )", re.MULTILINE)


def site_path(path: str) -> str:
    """Return the place on the site of a path in the source tree."""
    if path.startswith("doc/"):
        return path.removeprefix("doc/")
    return f"source/{path}" if path.endswith((".md", *IMAGES)) else f"source/{path}.md"


def relink(text: str, path: str, linked: list[str]) -> str:
    """Rewrite the links in the page at a path, and append their targets to a list."""

    def replace(match: re.Match[str]) -> str:
        if not match["path"]:
            return match[0]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), match["path"]))
        if target.startswith(("..", "/")) or not (TOP / target).exists():
            return match[0]
        linked.append(target)
        return posixpath.relpath(site_path(target), posixpath.dirname(site_path(path)) or ".")

    return CODE_OR_LINK.sub(replace, text)


def page_of(path: str, linked: list[str]) -> str:
    source = TOP / path
    if source.suffix == ".md":
        return relink(source.read_text(), path, linked)
    if source.is_dir():
        names = sorted(each.name for each in source.iterdir() if each.is_file())
        body = relink("".join(f"- [{n}]({source.name}/{n})\n" for n in names), path, linked)
    else:
        text = source.read_text().rstrip()
        body = f"````````{LANGUAGES.get(source.suffix, 'text')}\n{text}\n````````\n"
    return f"{NOT_SEARCHED}# `{path}`\n\n{body}"


def on_files(files: Any, config: Any) -> Any:
    linked: list[str] = []
    for page in files.documentation_pages():
        page.content_string = relink(page.content_string, f"doc/{page.src_uri}", linked)
    while linked:
        path = linked.pop()
        if path.startswith("doc/") or files.get_file_from_path(site_path(path)):
            continue
        content = (TOP / path).read_bytes() if path.endswith(IMAGES) else page_of(path, linked)
        files.append(
            File.generated(
                config, site_path(path), content=content, inclusion=InclusionLevel.NOT_IN_NAV
            )
        )
    return files


def on_page_markdown(markdown: str, **_: Any) -> str:
    """GitHub nests a list that is aligned with its parent's text.  MkDocs needs 4 spaces."""
    return CODE_OR_NESTED_ITEM.sub(lambda match: "    " if match["indent"] else match[0], markdown)
