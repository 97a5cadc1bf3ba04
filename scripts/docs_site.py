"""The MkDocs hook that builds the manual's site from pages that are written for GitHub.

- The navigation has a section for each folder. Sections and pages are in the order in which docs/README.md links to them.
- A linked Markdown page outside docs/ becomes a page of the site.
- A link to a folder, or to any other file outside docs/, leads to the repository at WEIR_REPOSITORY_URL, or is plain text without it.
- Headings get the anchors that GitHub generates.
"""
import logging
import pathlib
import posixpath
import re
from typing import Any

from mkdocs.structure.files import File  # type: ignore[import-not-found]

ROOT = pathlib.Path(__file__).resolve().parent.parent
INDEX = "docs/README.md"
# The site's folder for the pages outside docs/.
OUTSIDE = "repository"
TITLES = {"operate": "Operations", "sql": "SQL", "jobs": "Jobs in FluentAI", "language": "The FluentAI language", "reference": "Tools"}
# The search ranks these sections below the pages for users.
FOR_CONTRIBUTORS = ("internals", "decisions", OUTSIDE)

# The first two alternatives skip code, in which a link is only text.
LINK = re.compile(r"^```.*?^```|`[^`\n]*`|!?\[(?P<text>(?:[^\[\]`]|`[^`]*`)*)\]\((?P<target>[^)\s:]+)\)", re.M | re.S)

log = logging.getLogger("mkdocs.hooks.docs_site")
# The repository path of each page, by its path in the site.
sources: dict[str, str] = {}
# The anchors of the page that is being rendered.
anchors: set[str] = set()


def resolve(page: str, target: str) -> str:
    """Returns the repository path to which a link leads. Like GitHub, it shows the README of a folder."""
    name = target.partition("#")[0]
    path = posixpath.normpath(posixpath.join(posixpath.dirname(page), name)) if name else page
    return posixpath.normpath(f"{path}/README.md") if (ROOT / path / "README.md").is_file() else path


def is_page(path: str) -> bool:
    return path.endswith(".md") and (ROOT / path).is_file()


def site_path(path: str) -> str:
    return path.removeprefix("docs/") if path.startswith("docs/") else f"{OUTSIDE}/{path}"


def linked_pages(page: str) -> list[str]:
    paths = (resolve(page, found["target"]) for found in LINK.finditer((ROOT / page).read_text()) if found["target"])
    return [path for path in paths if is_page(path)]


def all_pages() -> list[str]:
    """Returns the pages of the site in the order of the navigation."""
    manual = sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md"))
    pages = list(dict.fromkeys([INDEX, *(path for path in linked_pages(INDEX) if path in manual), *manual]))
    # The loop also visits the pages that it appends.
    for page in pages:
        pages.extend(path for path in dict.fromkeys(linked_pages(page)) if path not in pages)
    return pages


def navigation() -> list[object]:
    top: list[object] = []
    sections: dict[str, list[str]] = {}
    for path, source in sources.items():
        if "/" not in path:
            top.append(path)
        else:
            sections.setdefault("connectors" if source.startswith("connectors/") else path.partition("/")[0], []).append(path)
    order = sorted(sections, key=lambda folder: FOR_CONTRIBUTORS.index(folder) if folder in FOR_CONTRIBUTORS else -1)
    return [*top, *({TITLES.get(folder, folder.capitalize()): sections[folder]} for folder in order)]


def github_anchor(title: str, _separator: str) -> str:
    anchor = stem = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
    count = 0
    while anchor in anchors:
        count += 1
        anchor = f"{stem}-{count}"
    anchors.add(anchor)
    return anchor


def site_link(found: re.Match[str], page: str, repository_url: str | None) -> str:
    if not found["target"]:
        return found[0]
    path = resolve(page, found["target"])
    fragment = "".join(found["target"].partition("#")[1:])
    if is_page(path) or (path.startswith("docs/") and (ROOT / path).is_file()):
        address = posixpath.relpath(site_path(path), posixpath.dirname(site_path(page)) or ".")
    elif not (ROOT / path).exists():
        log.warning("%s links to %s, which does not exist", page, path)
        return found["text"]
    elif repository_url:
        address = f"{repository_url.rstrip('/')}/{'tree' if (ROOT / path).is_dir() else 'blob'}/HEAD/{path}"
    else:
        return found["text"]
    return f"{found[0][:found.start('target') - found.start()]}{address}{fragment})"


def unescape_pipes(row: re.Match[str]) -> str:
    """GitHub needs a backslash before a pipe in the code of a table, but Python-Markdown would print it."""
    return re.sub(r"(`+).+?\1", lambda code: code[0].replace(r"\|", "|"), row[0])


def on_config(config: Any) -> None:
    sources.clear()
    sources.update((site_path(path), path) for path in all_pages())
    config.nav = navigation()
    config.mdx_configs["toc"]["slugify"] = github_anchor


def on_files(files: Any, config: Any) -> None:
    for path, source in sources.items():
        if not source.startswith("docs/"):
            files.append(File.generated(config, path, abs_src_path=str(ROOT / source)))


def on_page_markdown(markdown: str, page: Any, config: Any, **_: Any) -> str:
    anchors.clear()
    source = sources[page.file.src_uri]
    if page.file.src_uri.partition("/")[0] in FOR_CONTRIBUTORS and not source.startswith("connectors/"):
        page.meta["search"] = {"boost": 0.1}
    markdown = LINK.sub(lambda found: site_link(found, source, config.repo_url), markdown)
    markdown = re.sub(r"(?m)^\|.*", unescape_pipes, markdown)
    # Clojure has the closest syntax among the languages that Pygments can highlight.
    return re.sub(r"(?m)^```(fluent|lisp)\b.*", "```clojure", markdown)
