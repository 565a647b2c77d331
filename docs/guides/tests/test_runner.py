"""The runner fails a guide whenever its text and its behaviour differ."""

import fcntl
import os
import tempfile
import unittest
from pathlib import Path

import page
import runner
from expect import matches


def block(info, text):
    return f"```{info}\n{text}\n```\n"


class Running(unittest.TestCase):
    def run_page(self, markdown, index="", **options):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        runner.run(page.shared_files(index) + page.parse(markdown), directory, dict(os.environ), **options)
        return directory

    def test_blocks_share_a_shell_and_files_are_appended(self):
        directory = self.run_page(
            block("text file=a/b.txt", "it's")
            + block("sh", "word=$(cat a/b.txt)")
            + block("text file=a/b.txt", "$HOME")
            + block("sh skip", "false")
            + '<!-- test\necho "$word" >>a/b.txt\n-->\n'
        )
        self.assertEqual((directory / "a/b.txt").read_text(), "it's\n$HOME\nit's\n")

    def test_install_blocks_run_first_with_the_files_above_them(self):
        directory = self.run_page(
            block("sh", "echo run >>order") + block("text file=in", "install") + block("sh install", "cat in >>order")
        )
        self.assertEqual((directory / "order").read_text(), "install\nrun\n")

    def test_shared_files_are_written_once_before_any_command(self):
        index = "\n" * 10 + block("sh file=shared.sh", "echo shared >>order")
        for info in ("sh", "sh install"):
            with self.subTest(info):
                directory = self.run_page(block(info, "source shared.sh") + block("sh", "source shared.sh"), index)
                self.assertEqual((directory / "order").read_text(), "shared\nshared\n")

    def test_a_failure_names_its_block(self):
        for script in ("false\ntrue", "false | cat", "false && true", "x=$(false; true)", "echo $unset", "exit 0", "("):
            with self.subTest(script), self.assertRaisesRegex(runner.GuideFailed, "^line 4: the shell exited"):
                self.run_page(block("sh", "true") + block("sh", script) + block("sh", "true"))

    def test_different_output_fails(self):
        with self.assertRaisesRegex(runner.GuideFailed, "^line 1: the output differs"):
            self.run_page(block("sh", "echo 1") + block("json output", "2"))

    def test_a_hanging_command_fails(self):
        with self.assertRaisesRegex(runner.GuideFailed, "still running"):
            self.run_page(block("sh", "sleep 600"), timeout_s=0.2)

    def test_background_processes_are_killed(self):
        directory = self.run_page(block("sh", "exec 9>lock; flock 9; { sleep 20; touch survived; } &"))
        with (directory / "lock").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
        self.assertFalse((directory / "survived").exists())


class Parsing(unittest.TestCase):
    def test_a_block_that_would_go_untested_is_refused(self):
        for markdown in (
            block("bash", "true"),
            block("json ouput", "1"),
            block("text file=../up", "x"),
            block("json output", "1") * 2,
            "  ```sh\n  true\n  ```\n",
            "```sh\ntrue\n",
        ):
            with self.subTest(markdown), self.assertRaises(page.PageError):
                page.parse(block("sh", "true") + markdown)

    def test_a_guide_needs_commands_and_the_index_may_have_none(self):
        with self.assertRaises(page.PageError):
            page.parse(block("sh file=shared.sh", "true"))
        with self.assertRaises(page.PageError):
            page.shared_files(block("sh", "true"))


class Matching(unittest.TestCase):
    def test_output(self):
        for language, expected, printed, result in (
            ("json", '{"a": "x…", "b": "…"} 2', '{"a": "xy", "b": [1], "c": 0}\n2', True),
            ("json", '{"a": "x…"}', '{"a": "yx"}', False),
            ("json", '{"a": null}', "{}", False),
            ("json", '{"a": "…"}', "{}", False),
            ("json", "[1]", "[1, 2]", False),
            ("json", "true", "1", False),
            ("json", "{}", "", False),
            ("json", "{}", "{} oops", False),
            ("text", "a  … c\n…\nz", "a b c\n1\n2\nz\n", True),
            ("text", "a…", "a\nb", False),
            ("text", "a.c", "abc", False),
        ):
            with self.subTest(expected=expected, printed=printed):
                self.assertEqual(matches(page.Output(language, expected), printed), result)
