"""MkDocs hooks that adapt GitHub-flavored Markdown for the documentation site."""

import os
import posixpath
import re
import tarfile
from pathlib import Path

from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File
from mkdocs.utils import get_relative_url

SECTIONS = {
    "getting-started": "Getting started",
    "concepts": "Concepts",
    "tasks": "Tasks",
    "admin": "Administration",
    "troubleshooting": "Troubleshooting",
    "reference": "Reference",
    "development": "Development",
}

# Widens the page for commands and tables, and keeps flags and field names on one line.
STYLE = """
.md-grid { max-width: 76rem; }
.md-typeset td:first-child > code:first-child { white-space: nowrap; }
"""

# Gives flowcharts the colors of the light or dark palette. The theme tries to do so with the option themeCSS,
# which Mermaid 13 has replaced with these variables.
MERMAID_STYLE = """
.mermaid {
  --mermaid-background: var(--md-default-bg-color);
  --mermaid-textColor: var(--md-code-fg-color);
  --mermaid-primaryTextColor: var(--md-code-fg-color);
  --mermaid-lineColor: var(--md-code-fg-color);
  --mermaid-primaryColor: var(--md-code-bg-color);
  --mermaid-mainBkg: var(--md-code-bg-color);
  --mermaid-edgeLabelBackground: var(--md-default-bg-color);
}
"""

MERMAID_SCRIPT = "assets/javascripts/mermaid.min.js"


def on_config(config):
    """Lists the pages of each section in the order of that section of docs/README.md, followed by any others."""
    docs = Path(config.docs_dir)
    home = (docs / "README.md").read_text(encoding="utf-8")
    config.nav = [{"Overview": "README.md"}]
    for directory, title in SECTIONS.items():
        index = re.findall(r"\]\(([^)#]+\.md)", home.partition(f"\n## {title}\n")[2])
        pages = sorted(f"{directory}/{page.name}" for page in (docs / directory).glob("*.md"))
        pages.sort(key=lambda page: index.index(page) if page in index else len(index))
        config.nav.append({title: pages})


def on_files(files, config):
    """Adds the style sheet, and Mermaid and its license from the npm package that mkdocs.sh has downloaded."""
    files.append(File.generated(config, "site.css", content=STYLE + MERMAID_STYLE))
    with tarfile.open(os.environ["MERMAID_PACKAGE"]) as package:
        for source, target in [("dist/mermaid.min.js", MERMAID_SCRIPT), ("LICENSE", f"{MERMAID_SCRIPT}.LICENSE.txt")]:
            files.append(File.generated(config, target, content=package.extractfile(f"package/{source}").read()))


def on_page_markdown(markdown, page, config, **_):
    """Rewrites links to files outside docs/ as repository URLs."""

    def rewrite(link):
        target = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page.file.src_uri), link[1]))
        if target.startswith("docs/"):
            return link[0]
        if not (Path(config.docs_dir).parent / target).exists():
            raise PluginError(f"{page.file.src_uri} links to {target}, which does not exist")
        return f"]({config.repo_url}/blob/main/{target}"

    return re.sub(r"\]\((\.\./[^)#]+)", rewrite, markdown)


def on_page_content(html, page, **_):
    """Loads the site's copy of Mermaid on a page with a diagram.

    The theme would otherwise fetch Mermaid from a CDN, and show no diagram offline.
    """
    if 'class="mermaid"' not in html:
        return html
    return f'{html}<script src="{get_relative_url(MERMAID_SCRIPT, page.url)}"></script>'
