# SPDX-License-Identifier: Apache-2.0
"""site_hooks.py -- adapts the manual for MkDocs, which calls these functions; see mkdocs.yml.

If mandoc is installed, the site also contains the manual pages, and `lockctl(1)` becomes a link.
The generated pages come from the build in LOCKD_BUILD (default: build), if there is one.
"""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile
from typing import Any

from mkdocs.structure.files import File

ROOT = pathlib.Path(__file__).resolve().parents[3]
MAN = "reference/man"

_scratch = tempfile.TemporaryDirectory(prefix="lockd-site-")
_rendered: dict[str, str] = {}  # "lockctl(1)": its page on the site.


def _render(source: pathlib.Path, title: str) -> str:
    """A manual page as Markdown, whose sections are headings that the search can find."""
    html = subprocess.run(["mandoc", "-T", "html", "-O", "fragment", source],
                          capture_output=True, text=True, check=True).stdout
    html = re.sub(r'<table class="(head|foot)">.*?</table>', "", html, flags=re.DOTALL)
    html = re.sub(r'</?section[^>]*>|<div class="manual-text">|</div>\s*\Z', "", html)
    html = re.sub(r'<a class="permalink"[^>]*>(.*?)</a>', r"\1", html, flags=re.DOTALL)
    html = re.sub(r"<pre>.*?</pre>", lambda found: found[0].replace("<br/>\n", ""), html,
                  flags=re.DOTALL)
    html = re.sub(r"<h([12]) [^>]*>(.*?)</h\1>",
                  lambda found: f"</div>\n\n{'#' * (int(found[1]) + 1)} "
                                f"{' '.join(found[2].split())}\n\n<div>", html, flags=re.DOTALL)
    return f"# {title}\n\n<div>{html}</div>\n"


def on_files(files: Any, config: Any) -> Any:
    """Replaces the sources of the manual pages by their rendered text."""
    for file in list(files):
        if file.src_uri.startswith(f"{MAN}/") or file.src_uri == "meson.build":
            files.remove(file)
    build = ROOT / os.environ.get("LOCKD_BUILD", "build")
    sources = [path for tree in (ROOT, build) for path in (tree / "docs" / MAN).rglob("*.[1-8]")]
    for source in sorted(sources) if shutil.which("mandoc") else []:
        title, page = f"{source.stem}({source.suffix[1:]})", f"{MAN}/{source.name}.md"
        target = pathlib.Path(_scratch.name, page)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(_render(source, title))
        files.append(File(page, _scratch.name, config["site_dir"], config["use_directory_urls"]))
        _rendered[title] = page
    return files


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    def link(found: re.Match[str]) -> str:
        if found[1] not in _rendered:
            return found[0]
        here = os.path.dirname(page.file.src_uri)
        return f"[{found[0]}]({os.path.relpath(_rendered[found[1]], here or '.')})"

    # Tests find an example by the name after its language, which MkDocs doesn't expect there.
    markdown = re.sub(r"^(```\w+) .*", r"\1", markdown, flags=re.MULTILINE)
    return re.sub(r"`([\w.-]+\(\d\))`", link, markdown)
