# SPDX-License-Identifier: Apache-2.0
"""The scripts that run the tests never hide a failure: neither the cache, nor tools/test.sh, nor
the nightly's record.  They run in a small tree of their own, with made-up checks."""

import json
import os
import pathlib
import re
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tools/dev/releases"))

import released_python

CACHE, WRAPPER = "tools/dev/gate/cache.py", "tools/dev/gate/wrapper.py"
needs_git = unittest.skipUnless(shutil.which("git"), "git is not installed")


class Tree(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="lockd-test-"))
        self.addCleanup(shutil.rmtree, self.home)
        self.environment = {"PATH": "/usr/bin:/bin", "HOME": str(self.home)}
        self.clone("first tree")

    def clone(self, name):
        self.tree = self.home / name
        shutil.copytree(ROOT / "tools/dev/gate", self.tree / "tools/dev/gate")
        for script in ("tools/test.sh", "tools/nightly.sh", "tools/dev/analysis/analyse.py"):
            self.write(script, (ROOT / script).read_text())

    def write(self, name, text):
        path = self.tree / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def call(self, *command, status=0, **variables):
        done = subprocess.run(command, cwd=self.tree, env={**self.environment, **variables},
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, status, done)
        return done.stdout

    def commit(self):
        self.call("git", "init", "-q")
        self.call("git", "add", "-A")
        self.call("git", "-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "-qmt")
        return self.call("git", "rev-parse", "--short=12", "HEAD").strip()


class Cache(Tree):
    def is_cached(self, *command, **options):
        return self.call(*command, **options).endswith("\n# cached\n")

    def assert_runs_once(self, *command, **options):
        self.assertEqual([self.is_cached(*command, **options) for _ in range(2)], [False, True])

    def compile(self, name, statement):
        self.write("main.c", f"#include <stdio.h>\n#include <time.h>\n"
                             f"int main(void) {{ puts(\"ok\"); return {statement}; }}\n")
        self.call("cc", "-g", "main.c", "-o", name)

    def test_each_input_counts(self):
        command = [CACHE, "--reads", "data", "--uses", "./tool", "--", "./check"]
        for name in ("data", "tool", "check"):
            self.write(name, "#!/bin/sh\necho passed")
        self.assert_runs_once(*command)
        self.assertEqual(self.call(*command), "passed\n# cached\n")
        for name in ("data", "tool", "check"):
            self.write(name, "#!/bin/sh\necho PASSED")
            self.assert_runs_once(*command)
        self.assert_runs_once(*command, "argument")
        self.assert_runs_once(*command, ASAN_OPTIONS="detect_leaks=0")

    @needs_git
    def test_folder_counts_with_new_files_but_without_ignored_ones(self):
        command = [CACHE, "--reads", "folder", "--", "echo", "passed"]
        self.write("folder/.gitignore", "ignored")
        self.commit()
        self.assert_runs_once(*command)
        self.write("folder/ignored", "")
        self.assertTrue(self.is_cached(*command))
        self.write("folder/new", "")
        self.assert_runs_once(*command)

    def test_what_may_not_be_cached_runs_every_time(self):
        self.write("data", "")
        for status, words in (
                (3, ["--", "sh", "-c", "echo failed; exit 3"]),
                (137, ["--", "sh", "-c", "echo killed; kill -9 $$"]),
                (0, ["--reads", "missing", "--", "echo", "passed"]),
                (0, ["--reads", "data", "--", "sh", "-c", "echo changes | tee data"])):
            for _ in range(2):
                self.write("data", "")
                self.assertFalse(self.is_cached(CACHE, *words, status=status), words)

    def test_switch_stops_reading_and_writing(self):
        self.assertFalse(self.is_cached(CACHE, "echo", "a", LOCKD_NO_CACHE="1"))
        self.assert_runs_once(CACHE, "echo", "a")
        self.assertFalse(self.is_cached(CACHE, "echo", "a", LOCKD_NO_CACHE="1"))
        self.assertEqual(self.call("bash", "-c", '. "$0"; printenv CCACHE_DISABLE',
                                   ROOT / "tools/dev/lib/need.sh", LOCKD_NO_CACHE="1"), "1\n")

    def test_damaged_or_unwritable_cache_costs_only_time(self):
        self.assert_runs_once(CACHE, "echo", "a")
        entry, = (self.home / ".cache/lockd-checks").iterdir()
        entry.write_text("")
        self.assert_runs_once(CACHE, "echo", "a")
        self.assertEqual(self.call(CACHE, "echo", "a", XDG_CACHE_HOME="/dev/null"), "a\n")

    def test_program_is_recognized_in_another_clone_until_its_code_changes(self):
        self.compile("test", "0")
        self.assert_runs_once(WRAPPER, self.tree / "test")
        self.clone("second")
        self.compile("test", "0")
        self.assertTrue(self.is_cached(WRAPPER, self.tree / "test"))
        self.compile("test", "1")
        self.assertFalse(self.is_cached(WRAPPER, self.tree / "test", status=1))

    def test_only_deterministic_programs_are_cached(self):
        self.write("script", "#!/bin/sh\necho ok")
        self.compile("clock", "time(0) == 0")
        self.compile("file", 'fopen("/dev/null", "r") == 0')
        for name in ("./script", "./clock", "./file") * 2:
            self.assertFalse(self.is_cached(WRAPPER, name), name)

    def test_analyser_sees_changes_to_headers_comments_and_settings(self):
        self.write("bin/clang-tidy", "#!/bin/sh")
        self.environment["PATH"] = f"{self.tree / 'bin'}:{self.environment['PATH']}"
        self.write("tools/dev/analysis/analyse_known", "")
        self.write("lockd/a.c", '#include "a.h"\n')
        self.write("lockd/a.h", "")
        command = ["python3", "tools/dev/analysis/analyse.py", "clang-tidy", "build"]
        for last in ("-DB", "-DC"):
            self.write("build/compile_commands.json", json.dumps([
                {"directory": f"{self.tree}/build", "file": "../lockd/a.c",
                 "command": f"cc {option} -MD -c ../lockd/a.c"} for option in ("-DA", last)]))
            self.assert_runs_once(*command)
        for name in ("lockd/a.h", ".clang-tidy"):
            self.write(name, "/* NOLINT */\n")
            self.assert_runs_once(*command)
        self.write("bin/clang-tidy", "#!/bin/sh\necho 'lockd/a.c:1:1: warning: bad [name]'")
        for _ in range(2):
            self.assertIn("warning: bad", self.call(*command, status=1))


class Parts(Tree):
    def define(self, **bodies):
        """Each part that isn't named has one case, which passes."""
        self.write("tools/dev/lib/need.sh", "need_packages() { :; }")
        self.write("tools/dev/lib/builds.sh", "build() { :; }; export -f build")
        self.write("tools/dev/gate/parts.sh", (ROOT / "tools/dev/gate/parts.sh").read_text() +
                   "".join(f"needs_{name}() {{ :; }}\n"
                           f"part_{name}() {{ {bodies.get(name, f'named_case {name} true')}; }}\n"
                           for name in self.parts()))

    def parts(self):
        return self.call("bash", "-c", '. "$0"; echo "${PARTS[@]}"',
                         ROOT / "tools/dev/gate/parts.sh").split()

    def test_all_is_the_sum_of_the_parts(self):
        self.define()
        for name in self.parts():
            output = self.call("tools/test.sh", "--part", name)
            self.assertEqual(re.findall("^ok - (.*)", output, re.MULTILINE)[1:], [name])
        output = self.call("tools/test.sh", "--all")
        self.assertCountEqual(re.findall("^ok - (.*)", output, re.MULTILINE)[1:], self.parts())
        for words in (["--part"], ["--part", "quick"], ["--part", "sim", "static"], ["sim"]):
            self.call("tools/test.sh", *words, status=64)

    def test_parts_that_need_the_processors_run_alone(self):
        alone = ("released", "recovery", "sanitized")
        seconds = {"system": 1, "compat": 0, **dict.fromkeys(alone, 0.1)}
        self.define(**{name: f"echo {name} >>order; sleep {seconds[name]}; echo {name} >>order"
                       for name in seconds})
        self.call("tools/test.sh", "--all")
        order = (self.tree / "order").read_text().split()
        self.assertEqual(order[4:], [name for name in alone for _ in range(2)])

    def test_workflow_and_nightly_have_every_part(self):
        workflow = (ROOT / ".github/workflows/ci.yml").read_text()
        self.assertIn(f"part: [readme, {', '.join(self.parts())}]", workflow)
        stages = (ROOT / "tools/dev/gate/stages.sh").read_text()
        self.assertEqual(re.findall(r"\btest-(\w+):1", stages), ["quick", *self.parts()])

    def test_failures_skips_and_cached_cases_are_counted(self):
        self.define(sim="named_case bad false", static="named_case absent sh -c 'exit 77'",
                    system="cached_case one -- echo a; cached_case two -- echo a")
        output = self.call("tools/test.sh", "--all", status=1)
        self.assertIn("\nok - two # cached\n", output)
        self.assertRegex(output, r"\n1 cases are cached.*\n7 passed, 1 failed, 1 skipped\n\Z")

    def test_part_that_ends_early_fails(self):
        self.define(compat='named_case first true; echo "$unset"')
        self.assertIn("not ok - the part compat", self.call("tools/test.sh", "--all", status=1))

    def test_meson_that_dies_between_two_tests_fails(self):
        self.write("build/meson-logs/passed", json.dumps(
            {"name": "first", "result": "OK", "stdout": "ok - a", "duration": 1}))
        self.write("bin/meson", "#!/bin/sh\ncd build/meson-logs\n"
                                "cp passed log-wrapper.py.json; exit $STATUS")
        self.define(sim="PATH=$root/bin:$PATH meson_tests build log 1")
        for status, result in ((0, "2 passed, 0 failed\n"), (137, "2 passed, 1 failed\n")):
            self.assertIn(result, self.call("tools/test.sh", "--part", "sim", STATUS=str(status),
                                            status=bool(status)))

    def test_most_expensive_case_is_first(self):
        self.define(sim=r"""printf '7.5\t9\tsim\tless\n40\t1\tsim\tmost\n' >>"$results/costs" """)
        self.assertRegex(self.call("tools/test.sh", "--all"),
                         r"checks\n +40 +1  sim: most\n +7 +9  sim: less\n(.|\n)* 47 +all of sim")

    def test_interrupt_ends_the_checks(self):
        self.define(system="named_case slow sh -c 'echo $$ >new; mv new pid; exec sleep 600'")
        with subprocess.Popen(["env", "--default-signal", "tools/test.sh", "--all"], cwd=self.tree,
                              env=self.environment, stdout=subprocess.DEVNULL) as script:
            while not (self.tree / "pid").exists():
                time.sleep(0.01)
            sleeper = os.pidfd_open(int((self.tree / "pid").read_text()))
            script.send_signal(signal.SIGINT)
        self.assertEqual(script.returncode, 130)
        self.assertTrue(select.select([sleeper], [], [], 60)[0])


@needs_git
class Nightly(Tree):
    def setUp(self):
        super().setUp()
        self.write(".gitignore", "/build-*/")
        self.write("tools/dev/lib/need.sh", "")
        self.write("tools/dev/gate/stages.sh", """
            STAGES=(one:1 two:2 three:1)
            needs_stages() { :; }
            run_stage() {
                echo "$1.$number" >>~/ran
                run sh -c '[ "$LOCKD_NO_CACHE" ] && eval "$0"' "${!1:-true}"
            }""")
        self.first = self.commit()

    def night(self, *words, **options):
        """The slices that run.  A variable that is named after a stage replaces its command."""
        (self.home / "ran").write_text("")
        self.output = self.call("env", "--default-signal", "tools/nightly.sh", *words, **options)
        return " ".join((self.home / "ran").read_text().split())

    def test_round_continues_on_its_commit_and_starts_again_on_another(self):
        self.assertEqual(self.night("one", "two"), "one.0 two.0")
        self.assertEqual(self.night("--minutes", "0"), "")
        self.assertIn(f"1 of 3 stages have passed on {self.first}", self.output)
        self.assertEqual(self.night(), "three.0 two.1")
        self.assertIn("3 of 3 stages", self.output)
        self.write("new", "")
        self.night("--print")
        self.assertIn(f"0 of 3 stages have passed on {self.first}+", self.output)
        self.commit()
        self.night("--print")
        self.assertRegex(self.output, f"two +0 of 2 +{self.first}")
        self.assertEqual(self.night(), "one.1 two.2 three.1 two.3")

    def test_failed_stage_stays_failed_until_its_file_is_removed(self):
        self.assertEqual(self.night(two="false", status=1), "one.0 two.0 three.0")
        self.assertEqual(self.night(status=1), "")
        self.assertRegex(self.output, r"two +FAILED +never(.|\n)*2 of 3 stages")
        failure, = (self.tree / "build-nightly/failures").iterdir()
        failure.unlink()
        self.assertEqual(self.night(), "two.1 two.2")

    def test_stopped_slice_runs_again(self):
        self.night("one")
        for name in ("TERM", "HUP"):
            stop = f"kill -{name} $(cut -d ' ' -f 4 /proc/$PPID/stat); sleep 60"
            self.assertEqual(self.night(two=stop, status=1), "two.0")
        self.assertEqual(self.night(), "two.0 three.0 two.1")

    def test_slice_during_which_the_tree_changes_doesnt_count(self):
        undone = "sleep 0.1; echo >>.gitignore; git checkout .gitignore"
        self.assertEqual(self.night(one=undone, status=1), "one.0")
        self.assertEqual(self.night("one"), "one.0")
        self.call("git", "config", "diff.external", "true")
        self.write(".gitignore", "/build-*/\n")
        self.night("--print")
        self.assertIn("0 of 3 stages", self.output)


class ReleasedPython(Tree):
    OLD = "import a\nLIMIT = 1\ndef test_one(): assert LIMIT\ndef test_two(): assert 2\n"

    def unchanged(self, text, conftest="X = 1", old=OLD):
        for folder, program, helper in (("old", old, "X = 1"), ("new", text, conftest)):
            self.write(f"{folder}/test_x.py", program)
            self.write(f"{folder}/conftest.py", helper)
        return sorted(released_python.unchanged_tests(self.tree / "old", self.tree / "new",
                                                      "test_x"))

    def test_only_what_todays_suite_repeats_is_left_out(self):
        old, both = self.OLD, ["test_one", "test_two"]
        self.assertEqual(self.unchanged(f"# New.\n{old}import b\ndef test_three(): pass"), both)
        self.assertEqual(self.unchanged(old.replace("assert 2", "assert 3")), ["test_one"])
        self.assertEqual(self.unchanged(old.replace("def test_two", "@skip\ndef test_two")),
                         ["test_one"])
        self.assertEqual(self.unchanged(old.replace("LIMIT = 1", "LIMIT = 2")), [])
        self.assertEqual(self.unchanged(f"{old}@fixture(autouse=True)\ndef patch(): pass"), [])
        self.assertEqual(self.unchanged(f"{old}LIMIT = 0"), [])
        self.assertEqual(self.unchanged(old, conftest="X = 2"), [])
        manual = f"from harness import manual\n{old}"
        self.assertEqual(self.unchanged(manual, old=manual), [])

    def test_each_failure_must_be_listed_and_each_listed_test_must_fail(self):
        cases = {"test_a[1]": True, "test_a[2]": False, "test_b": True}
        self.assertEqual(released_python.judge(cases, ["test_a"]), [])
        self.assertEqual(released_python.judge(cases, ["test_a[2]"]), [])
        self.assertEqual(released_python.judge(cases, ["test_b"]),
                         ["test_a[2]: failed", "test_b: is listed, but doesn't fail"])


if __name__ == "__main__":
    unittest.main()
