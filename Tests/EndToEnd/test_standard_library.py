"""The standard library of FluentAI agrees with Python's and with SQL."""
import base64
import hashlib
import json
import math
import random
import statistics
import subprocess
import urllib.parse

import harness


class StandardLibrary(harness.WithDirectory):
    def mapped(self, function, values):
        self.write("values.jsonl", "".join(json.dumps({"n": n, "x": x}) + "\n" for n, x in enumerate(values)))
        lines = self.printed(f"""(define-mapreduce each :input (distributed-files "values.jsonl" :format 'json)
            :output (stdout :format 'json) :map (lambda ({{:n n :x x}}) (emit n {function})))""")
        return [row["value"] for row in sorted(map(json.loads, lines), key=lambda row: row["key"])]

    def test_stddev_keeps_the_digits_of_long_integers(self):
        self.assertEqual(self.mapped("(stddev x)", [[base + 1, base + 2, base + 3] for base in (2**62, 2**64, -10**30)]), [1.0] * 3)

    def test_encodings_agree_with_python(self):
        generator = random.Random(1)
        texts = ["".join(generator.choices("ab %+/=~?é€\n", k=length)) for length in range(70)]

        results = self.mapped("""[(md5 x) (sha256 x) (base64-encode x) (url-encode x)
                                  (base64-decode (base64-encode x)) (url-decode (url-encode x))]""", texts)

        self.assertEqual(results, [[hashlib.md5(text.encode()).hexdigest(), hashlib.sha256(text.encode()).hexdigest(),
                                    base64.b64encode(text.encode()).decode(), urllib.parse.quote(text, safe=""), text, text]
                                   for text in texts])

    def test_urls_are_divided_as_in_python(self):
        urls = ["https://u:p@example.com:8080/a/b?x=1&y=a+b%21&x=2&z#top?", "http://[::1]:80", "http://a@b@c?q=/d", "",
                "/redirect?to=http://example.com/", "file:///etc/hosts", "http://example.com:/#"]

        for url, parts in zip(urls, self.mapped("(parse-url x)", urls), strict=True):
            expected = urllib.parse.urlsplit(url)
            server = (parts["user"] + "@" if parts["user"] else "") + (parts["host"] or "")
            self.assertEqual([parts[name] or "" for name in ("scheme", "path", "query", "fragment")],
                             [expected.scheme, expected.path, expected.query, expected.fragment])
            self.assertEqual((server, parts["port"]), (expected.netloc.removesuffix(f":{expected.port or ''}"), expected.port))
            self.assertEqual(parts["params"], dict(reversed(urllib.parse.parse_qsl(expected.query, keep_blank_values=True))))

    def test_sql_finds_no_host_in_the_query_of_a_path(self):
        query = "SELECT parse_url('/go?to=http://a/', 'HOST') IS NULL AS absent, parse_url('http://u@a:1/b?c#d', 'FILE') AS file"

        done = subprocess.run([harness.WEIR, "sql", "--format", "json", query], capture_output=True, text=True, check=True)

        self.assertEqual(json.loads(done.stdout), {"absent": True, "file": "/b?c"})

    def test_mathematics_agrees_with_python(self):
        names, numbers = ["log", "log10", "exp", "sin", "cos", "tan", "asin", "acos", "atan"], [1e-9, 0.25, 0.7, 1]

        results = self.mapped("[" + " ".join(f"({name} x)" for name in names) + "]", numbers)

        self.assertEqual(results, [[getattr(math, name)(number) for name in names] for number in numbers])

    def test_a_deviation_of_large_numbers_is_accurate_in_a_reduce(self):
        numbers = [10**12 + n * n % 7 for n in range(500)]
        self.write("numbers.txt", "".join(f"{number}\n" for number in numbers))

        [line] = self.printed("""(define-mapreduce spread :input (distributed-files "numbers.txt") :output (stdout)
            :map (lambda (line) (emit 0 (parse-int line))) :reduce (lambda (key values) (emit key (stddev values))))""")

        self.assertAlmostEqual(float(line.split()[1]), statistics.stdev(numbers), places=3)

    def test_consecutive_seeds_give_uniform_numbers(self):
        [line] = self.printed("(println (to-json (vals (frequencies (for (n (range 10000)) (random-int [7 n] 10))))))")

        self.assertEqual([900 < count < 1100 for count in json.loads(line)], [True] * 10)

    def test_a_wrong_argument_raises_a_named_error(self):
        invalid = ["(log -1)", "(asin 2)", "(bit-shift-left 1 64)", "(random-int 1 0)", '(pad-left "a" 3 "")', '(base64-decode "a")',
                   '(parse-url "http://a:b/")', "(partition 0 [1])", "(assoc-in {} [] 1)"]
        mismatched = ['(sin "1")', "(bit-and 1 1.0)", "(md5 1)", "(index-of {} 1)", "(set-union [1])", "(assoc-in {:a 1} [:a :b] 1)",
                      "(max-by inc 1)", '(stddev [1 "2"])', "(select-keys [] [])", "(random inc)"]

        lines = self.printed("".join(f"(println (try {call} (catch e (get e :error))))" for call in invalid + mismatched))

        self.assertEqual(lines, ["invalid-argument"] * len(invalid) + ["type-mismatch"] * len(mismatched))

    def test_max_by_fails_only_if_strings_and_their_numbers_are_in_opposite_orders(self):
        self.assertEqual(self.printed('(println (max-by str [1 10 "x"]) (min-by str [2024 1999]))'), ["x 1999"])
        self.assertIn("parse-int", self.run_program('(println (max-by str [" 9" " 10"]))').stderr)

    def test_min_by_ignores_nil(self):
        self.assertEqual(self.printed("(println (min-by first [[nil] [9] [nil] [10]]))"), ["[9]"])

    def test_a_huge_width_exceeds_the_memory_limit(self):
        self.assertIn("memory-limit", self.run_program('(println (pad-left "a" 9223372036854775807))').stderr)

    def test_the_definition_of_a_program_wins_without_a_warning(self):
        done = self.run_program('(define (log text) (str "own " text)) (println (log "a") (let ((partition 3)) partition))')

        self.assertEqual((done.stdout, done.stderr), ("own a 3\n", ""))
