#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""analyse.py TOOL BUILD -- runs a static analyser over the sources of the product.

TOOL is clang-tidy, cppcheck or gcc.  BUILD is a configured build folder, which determines the
compiler's options.  .clang-tidy selects the checks of clang-tidy.

The file analyse_known lists false positives.  Every other finding is printed, followed by the
line that would excuse it there.  A line of that file that matches nothing is a finding, too.
The exit status is 0 if there are no findings.

A source is analysed again only if it, a header, the options or the tool have changed; see
tools/dev/gate/cache.py.
"""

import concurrent.futures
import functools
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))

from gate import cache

ROOT = pathlib.Path(__file__).resolve().parents[3]
KNOWN = pathlib.Path(__file__).with_name("analyse_known")
FOLDERS = ("paxos", "lease", "libclient", "lockd", "tools")
COUNTED = "-fsanitize-coverage=trace-pc"  # The simulator's second copy of the core is left out.
DATABASE = "analysed"  # The folder of the other commands, for clang-tidy.
SECONDS = 1200  # Timeout for one source.  tools/test.sh --all gives other checks priority.

# "file:line:column: warning: text [name]"; gcc names the function on an earlier line.
FINDING = re.compile(r"^(?P<file>[^:\s]+):\d+:\d+: (?:warning|error|performance|portability|style): "
                     r".*\[(?P<name>[^],]+)[^]]*\]$")
FUNCTION = re.compile(r"In function ‘(?P<function>\w+)’")


def sources(build):
    """Path -> (the commands that compile it, the folder in which to run them)."""
    found = {}
    entries = [entry for entry in
               json.loads((build / "compile_commands.json").read_text(encoding="utf-8"))
               if COUNTED not in entry["command"]]
    (build / DATABASE).mkdir(exist_ok=True)
    (build / DATABASE / "compile_commands.json").write_text(json.dumps(entries), encoding="utf-8")
    for entry in entries:
        path = pathlib.Path(os.path.normpath(pathlib.Path(entry["directory"]) / entry["file"]))
        if path.is_relative_to(ROOT) and path.relative_to(ROOT).parts[0] in FOLDERS:
            found.setdefault(path, ([], entry["directory"]))[0].append(entry["command"])
    return found


def clang_tidy(build, path, _command, _folder):
    return ["clang-tidy", "--quiet", "-p", str(build / DATABASE), str(path)], ROOT


def cppcheck(_build, path, command, _folder):
    defines = [word for word in shlex.split(command) if word.startswith("-D")]
    return ["cppcheck", "--std=c11", "--enable=warning,performance,portability", "--quiet",
            "--inline-suppr", "--template={file}:{line}:{column}: {severity}: {message} [{id}]",
            f"-I{ROOT}", *defines, str(path)], ROOT


def gcc(_build, _path, command, folder):
    """Without optimisation, because that makes the analysis far slower and finds less."""
    words = shlex.split(command)
    words = [word for word in words if not word.startswith(("-O", "-fsanitize", "-W"))]
    words[words.index("-o") + 1] = "/dev/null"
    return [*words, "-O0", "-fanalyzer", "-fdiagnostics-plain-output"], folder


TOOLS = {"clang-tidy": clang_tidy, "cppcheck": cppcheck, "gcc": gcc}


def findings(output, within):
    """(file, name, function, line as printed) of each finding; files are named from `within`."""
    function = ""
    for line in output.splitlines():
        named = FUNCTION.search(line)
        if named:
            function = named["function"]
        match = FINDING.match(line)
        if match:
            path = os.path.relpath(pathlib.Path(within) / match["file"], ROOT)
            yield path, match["name"], function, line


of_tool = functools.cache(cache.of_program)


def inputs(tool, path, words, commands, folder):
    """Whole files instead of the preprocessed source, because comments can suppress findings.
    clang-tidy analyses a source once for each of its commands."""
    yield from words
    yield from (cache.of_file(file) for parent in path.parents
                if (file := parent / ".clang-tidy").exists())
    for command in map(shlex.split, commands):
        compiler = command[command[0].endswith("ccache"):command.index("-MD")]
        rule = cache.output_of(*compiler, "-M", os.path.relpath(path, folder), cwd=folder)
        yield from [*compiler, *of_tool(compiler[0] if tool == "gcc" else tool)]
        for name in shlex.split(rule.replace("\\\n", " "))[1:]:
            yield cache.of_file(os.path.join(folder, name))


def run(tool, build, path, commands, folder):
    """The findings in one source, and whether they are cached."""
    words, within = TOOLS[tool](build, path, commands[0], folder)

    def analyse():
        done = subprocess.run(words, cwd=within, capture_output=True, text=True, check=False,
                              timeout=SECONDS, env=os.environ | {"LC_ALL": "C.UTF-8"})
        return cache.Result(done.returncode, done.stdout + done.stderr)

    try:
        result = cache.once(lambda: inputs(tool, path, words, commands, folder), analyse)
    except subprocess.TimeoutExpired:
        return [(str(path), "timeout", "", f"{path}: {tool} took more than {SECONDS} s")], False
    found = list(findings(result.output, within))
    if result.status != 0 and not found:
        found = [(str(path), "failed", "", f"{path}: {tool} failed: {result.output[-500:]}")]
    return found, result.cached


def known(tool):
    """The keys of the tool's false positives."""
    lines = [line.split("#")[0].split() for line in KNOWN.read_text(encoding="utf-8").splitlines()]
    return {tuple(line[1:]) for line in lines if line and line[0] == tool}


def main():
    if len(sys.argv) != 3 or sys.argv[1] not in TOOLS:
        sys.exit(f"usage: analyse.py {'|'.join(TOOLS)} BUILD")
    tool, build = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
    files = sources(build)
    expected, met, shown = known(tool), set(), set()
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        jobs = [pool.submit(run, tool, build, path, *how) for path, how in files.items()]
        for job in jobs:
            for path, name, function, line in job.result()[0]:
                key = (path, function, name) if function else (path, name)
                met.add(key)
                if key not in expected and line not in shown:
                    shown.add(line)
                    print(f"{line}\n    {tool} {' '.join(key)}")
    for key in sorted(expected - met):
        print(f"{KNOWN.name}: {tool} no longer says this: {' '.join(key)}")
        shown.add(key)
    cached = sum(job.result()[1] for job in jobs)
    print(f"{tool}: {len(files)} sources, {cached} of them cached, {len(shown)} findings, "
          f"{len(met & expected)} known")
    if cached == len(files) and not shown:
        print(cache.MARK)
    return 1 if shown or not files else 0


if __name__ == "__main__":
    sys.exit(main())
