"""Tests of the prompt of `weir eval` on a pseudo-terminal."""
import contextlib
import socket

import nodes
import test_sql
from harness import WEIR, WithDirectory
from limits import WAIT_SECONDS


class EvalPrompt(WithDirectory):
    def open(self, *options, server=None):
        if not server:
            unused = self.enterContext(socket.socket())
            unused.bind(("127.0.0.1", 0))
            server = f"127.0.0.1:{unused.getsockname()[1]}"
        self.terminal = test_sql.Terminal(self.directory, ["eval", "--server", server, *options], "fluent> ")
        self.addCleanup(self.terminal.close)

    def enter(self, line):
        """Returns the output of an entry, without its echo."""
        return self.terminal.enter(line).replace("\r", "").split("\n", 1)[1].removesuffix("fluent> ").strip()

    def test_definitions_persist_and_their_effects_happen_once(self):
        self.open("-D", "unit=kg")

        self.assertEqual(self.enter('(define n (do (println "once") 20))'), "once")
        for line in ["(define (scale x) (* x n))", "(define (both f g) (fn (x) (g (f x))))",
                     "(define tools {:f (both (both inc scale) (both dec -))})", "(define n (inc n))"]:
            self.assertEqual(self.enter(line), "")
        self.assertEqual(self.enter("((:f tools) 1)"), "-41")
        self.enter("(define (scale x) 0)")
        self.assertEqual(self.enter('(str (scale 1) n (param "unit"))'), "021kg")

    def test_errors_and_ctrl_c_return_to_the_prompt_and_define_nothing(self):
        self.open()
        self.enter("(define n 1)")

        self.assertIn("<prompt>:1:11: error", self.enter("(define n (quot 1 0))"))
        self.assertIn("unknown name", self.enter("(define n nothing)"))
        self.assertIn("expected ]", self.enter("([1)"))
        self.terminal.type("(define n\n", until="     -> ")
        self.terminal.type("\x03", until="fluent> ")
        self.terminal.type('(define n (do (println (+ 40 2)) (for (i (range 9999) j (range 9999)) (sha256 "a")) 2))\n', until=r"\n42")
        self.terminal.type("\x03", until="fluent> ")
        self.assertEqual(self.enter("n"), "1")
        self.terminal.type("\x04", until="\n")
        self.assertEqual(self.terminal.process.wait(WAIT_SECONDS), 0)

    def test_lines_continue_complete_and_are_remembered_without_secrets(self):
        library = self.write("lib.fl", "(define (doubled n) (* 2 n))")
        self.open()
        self.enter(f'(import "{library}")')
        self.enter(f'(import "{library}") (define password "hidden")')

        self.terminal.type('(list "a)\n', until="     -> ")
        self.terminal.type('" (doub\t', until="led")
        self.assertEqual(self.enter(" 4))"), '["a)\\n" 8]')
        history = (self.directory / ".weir_eval_history").read_text()
        self.assertIn("(doubled 4)", history)
        self.assertNotIn("hidden", history)

    def test_jobs_actors_and_maps_are_usable_in_later_entries(self):
        self.write("words.txt", "a\n")
        self.enterContext(contextlib.chdir(self.directory))
        node = nodes.Node(WEIR, self.directory / "node").start()
        self.addCleanup(node.stop)
        self.open(server=node.http)
        self.enter("(define (weight word) (let [n 1] n))")
        defined = self.enter('(define-mapreduce m :input (distributed-files "words.txt") :map (fn (w) (emit w (weight w))) '
                             ':output (distributed-path (do (println (+ 40 2)) "out")))')
        self.enter("(define (weight word) 7)")

        self.assertRegex(defined, r"\b42$")
        self.assertNotRegex(self.enter("(define jobs [(submit-job m)])"), r"(?m)^42$")
        self.assertEqual(self.enter("(concat (job:get-results (first jobs)))"), '[["a" 7]]')
        self.enter('(define stock (distributed-map "stock"))')
        self.enter("(put! stock :pens 3)")
        self.assertEqual(self.enter("(get stock :pens)"), "3")
        self.enter("(define-distributed-actor total :durable true :state 0 "
                   "(receive ((add n) (become (+ state n))) ((show to) (! to state))))")
        self.enter("(define counter (spawn-actor total))")
        self.enter("(! counter (add 5))")
        self.enter("(define-distributed-actor other (receive ((ping) nil)))")
        self.assertEqual(self.enter("(await (? counter show))"), "5")
