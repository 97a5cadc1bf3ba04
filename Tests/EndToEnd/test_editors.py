"""Tests of `weir lsp`, with a scripted client and with Neovim, and of the TextMate grammar."""
import json
import os
import re
import select
import socket
import subprocess

from harness import ROOT, WEIR, WithDirectory
from limits import WAIT_SECONDS

NEOVIM_SCRIPT = """
local seconds, result = tonumber(os.getenv("SECONDS_LIMIT")), {}
local client = vim.lsp.start_client({ cmd = { os.getenv("WEIR"), "lsp" }, flags = { debounce_text_changes = 0 } })
vim.lsp.buf_attach_client(0, client)
vim.wait(seconds * 1000, function() return #vim.diagnostic.get(0) > 0 end)
local first = vim.diagnostic.get(0)[1]
result.marked = vim.fn.getline(first.lnum + 1):sub(first.col + 1, first.end_col)
local function ask(method, parameters) return vim.lsp.buf_request_sync(0, method, parameters, seconds * 1000)[client].result end
vim.api.nvim_win_set_cursor(0, { first.lnum + 1, first.end_col - 1 })
local item = ask("textDocument/completion", vim.lsp.util.make_position_params(0, "utf-16")).items[1]
item.textEdit.range["end"].character = item.textEdit.range["end"].character + 1
vim.lsp.util.apply_text_edits({ item.textEdit }, vim.api.nvim_get_current_buf(), "utf-16")
result.is_clean = vim.wait(seconds * 1000, function() return #vim.diagnostic.get(0) == 0 end)
result.hover = ask("textDocument/hover", vim.lsp.util.make_position_params(0, "utf-16")).contents.value
local edits = ask("textDocument/formatting", vim.lsp.util.make_formatting_params())
vim.lsp.util.apply_text_edits(edits, vim.api.nvim_get_current_buf(), "utf-16")
vim.fn.writefile({ vim.fn.json_encode(result) }, "result.json")
"""


def frame(message):
    body = message if isinstance(message, bytes) else json.dumps(message).encode()
    return b"Content-Length: %d\r\n\r\n%s" % (len(body), body)


class LanguageServer(WithDirectory):
    def setUp(self):
        self.server = self.enterContext(subprocess.Popen([WEIR, "lsp"], cwd=self.directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(self.server.kill)
        self.unread = b""
        self.assertIn("capabilities", self.ask("initialize")["result"])

    def send(self, data):
        self.server.stdin.write(data)
        self.server.stdin.flush()

    def receive(self):
        while not (head := re.match(rb"Content-Length: (\d+)\r\n\r\n", self.unread)) or len(self.unread) < head.end() + int(head[1]):
            self.assertTrue(select.select([self.server.stdout], [], [], WAIT_SECONDS)[0], "the server responds")
            data = os.read(self.server.stdout.fileno(), 1 << 16)
            self.assertTrue(data, "the server is running")
            self.unread += data
        body, self.unread = self.unread[head.end():][:int(head[1])], self.unread[head.end() + int(head[1]):]
        return json.loads(body)

    def ask(self, method, **parameters):
        self.send(frame({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}))
        return self.receive()

    def open(self, name, text):
        """Returns the diagnostics as (line, character, severity, message)."""
        self.document = {"uri": (self.directory / name).as_uri()}
        self.send(frame({"method": "textDocument/didOpen", "params": {"textDocument": self.document | {"text": text}}}))
        found = self.receive()["params"]["diagnostics"]
        return [(*item["range"]["start"].values(), item["severity"], item["message"]) for item in found]

    def at(self, method, line, character):
        return self.ask(f"textDocument/{method}", textDocument=self.document, position={"line": line, "character": character})["result"]

    def test_positions_count_utf_16_units_with_and_without_imports(self):
        self.write("a b/lib.fl", "(define (twice n) (* 2 n))\n")
        for start in ["(define (twice n) n)", '(import "lib.fl")']:
            text = f'{start}\r\n(str "😀é" (twise 1))'
            self.write("a b/main.fl", text)

            self.assertEqual(self.open("a b/main.fl", text), [(1, 12, 1, "unknown name twise\ndid you mean twice?")])

    def test_an_unsaved_file_finds_its_imports_with_any_form_of_its_uri(self):
        self.write("lib.fl", "(define (twice n) (* 2 n))\n")
        for start in "file://", "file:", "file://localhost":
            document = {"uri": f"{start}{self.directory}/unsaved.fl", "text": '(import "lib.fl") (twice 1)'}
            self.send(frame({"method": "textDocument/didOpen", "params": {"textDocument": document}}))

            self.assertEqual(self.receive()["params"]["diagnostics"], [], start)

    def test_formatting_waits_for_a_readable_change(self):
        self.open("edited.fl", "(define   old 1)")
        edit = {"textDocument": self.document, "contentChanges": [{"text": "( f )"}]}
        change = frame({"method": "textDocument/didChange", "params": edit})
        for text, edits in (b"(\xe9)  ", []), (b"( f )", ["(f)\n"]):
            self.send(change.replace(b"( f )", text))
            self.receive()

            found = self.ask("textDocument/formatting", textDocument=self.document)["result"]

            self.assertEqual([edit["newText"] for edit in found], edits)

    def test_an_error_in_an_imported_file_names_that_file(self):
        self.write("broken.fl", "\n(nothing)")

        [(line, _, _, message)] = self.open("main.fl", '\n(import "broken.fl")')

        self.assertEqual(line, 0)
        self.assertIn("broken.fl:2:2: unknown name nothing", message)

    def test_sql_is_checked_completed_and_described_with_local_files(self):
        self.write("sales.csv", "shop,amount\na,1\n")

        [(line, character, severity, _)] = self.open("q.sql", "SELECT '😀', SUM(amo) FROM 'sales.csv'")

        self.assertEqual((line, character, severity), (0, 17, 1))
        self.assertEqual([item["label"] for item in self.at("completion", 0, 20)["items"]], ["amount"])
        self.assertIn("sum(", self.at("hover", 0, 14)["contents"]["value"])

    def test_a_check_has_no_effects_and_contacts_no_other_system(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        kafka = f"WITH (connector = 'kafka', topic = 't', brokers = '{address}'"
        postgres = f"url = 'postgres://user@{address}/shop', table_name = 't')"
        unchecked = [
            f"FROM 'http://{address}/a.csv'",
            f"CREATE TABLE t {kafka}); FROM t",
            f"CREATE TABLE t {kafka}, format = 'avro', registry = 'http://{address}'); FROM t",
            f"SET mode = 'batch'; CREATE TABLE t (a INT) {kafka}); FROM t",
            f"CREATE TABLE t WITH (connector = 'postgres', {postgres}; FROM t",
            f"CREATE TABLE t WITH (connector = 'postgres-cdc', {postgres}; CREATE MATERIALIZED VIEW v AS FROM t",
            f"CREATE TABLE t WITH (connector = 'iceberg', catalog = 'http://{address}', table_name = 'a.t'); FROM t",
            "FROM '/dev/stdin'; COPY (SELECT 1) TO 'written.csv'; SELECT $unset",
        ]
        for text in unchecked:
            self.assertLessEqual({severity for _, _, severity, _ in self.open("q.sql", text)}, {3}, text)
        stream = f"CREATE TABLE t (a INT) {kafka}); INSERT INTO t SELECT a FROM t; CREATE MATERIALIZED VIEW v AS SELECT b FROM t"
        program = f"""(define reply (http-get "http://{address}/")) (println reply)
            (define-mapreduce m :input (distributed-files "http://{address}/a.json" :format 'json) :output (distributed-path "written")
              :map (lambda (record) (emit (get record :a) 1)))"""

        self.assertEqual([severity for _, _, severity, _ in self.open("q.sql", stream)], [1])
        self.assertEqual(self.open("q.sql", "COPY (SELECT 1) TO 'written.csv'"), [])
        self.assertEqual(self.open("p.fl", program), [])
        self.assertEqual(select.select([listener], [], [], 0)[0], [])
        self.assertEqual(list(self.directory.glob("written*")), [])

    def test_malformed_input_gets_errors_and_the_server_continues(self):
        self.open("a.fl", "1")
        position = {"textDocument": self.document, "position": {"line": -1, "character": 0}}
        for data, code in [
            (b"Content-Length: x\r\n\r\n{}", -32700), (b"Other: 1\r\n\r\n", -32700), (frame(b"{"), -32700), (frame(b'"\xff"'), -32700),
            (frame(b"[" * 100_000), -32700), (frame(b" " * (33 << 20)), -32700), (frame([]), -32600), (frame({"id": {}}), -32600),
            (frame({"id": 1, "method": "other"}), -32601), (frame({"id": 1, "method": "textDocument/hover"}), -32602),
            (frame({"id": 1, "method": "textDocument/hover", "params": position}), -32602),
        ]:
            self.send(data)
            self.assertEqual(self.receive()["error"]["code"], code, data[:40])
        self.send(frame({"method": "textDocument/didChange", "params": {"textDocument": self.document}}))

        self.assertEqual(self.receive()["method"], "window/logMessage")
        self.assertIsNone(self.at("hover", 2**62, 2**62))
        self.assertIsNone(self.ask("shutdown")["result"])
        self.send(frame({"method": "exit"}))
        self.assertEqual(self.server.wait(WAIT_SECONDS), 0)


class Editors(WithDirectory):
    def test_neovim_corrects_and_formats_both_languages(self):
        script = self.write("edit.lua", NEOVIM_SCRIPT)
        environment = os.environ | {"HOME": str(self.directory), "SECONDS_LIMIT": str(WAIT_SECONDS)}
        for name, text, marked, described, expected in [
            ("a.fl", '(str   "😀" (uppex "a"))\n', "uppex", "upper case", '(str "😀" (upper "a"))\n'),
            ("a.sql", "SELECT   '😀', uppex('a')\n", "uppex", "upper", "SELECT '😀', upper('a')\n"),
        ]:
            path = self.write(name, text)

            done = subprocess.run(["nvim", "--headless", "--clean", "-n", name, "-c", f"luafile {script}", "-c", "wq"], cwd=self.directory,
                                  env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=3 * WAIT_SECONDS)

            self.assertEqual(path.read_text(), expected, done.stderr)
            result = json.loads((self.directory / "result.json").read_text())
            self.assertEqual((result["marked"], result["is_clean"]), (marked, True))
            self.assertIn(described, result["hover"])

    def test_the_grammar_classifies_each_kind_of_token(self):
        patterns = json.loads((ROOT / "editors/fluentai.tmLanguage.json").read_text())["patterns"]
        scanner = re.compile("|".join(f"(?P<p{index}>{rule.get('match') or rule['begin'] + '.*?' + rule['end']})"
                                      for index, rule in enumerate(patterns)))

        found = scanner.finditer("""(define (f a1) (if-not :k 'b -1.5 nil "; s" #"r" (-> a1))) ; c""")

        self.assertEqual([(token[0], patterns[int(token.lastgroup[1:])].get("name", "").split(".")[0]) for token in found], [
            ("define (f", ""), ("if-not", "support"), (":k", "constant"), ("'b", "constant"), ("-1.5", "constant"), ("nil", "constant"),
            ('"; s"', "string"), ('#"r"', "string"), ("->", "keyword"), ("; c", "comment"),
        ])
