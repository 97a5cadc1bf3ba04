import Engine
import FluentSyntax
import Testing

@Suite struct MachineBuiltinTests {
    /// The explicit type saves the compiler 14 seconds of inference.
    static let values: [(String, String)] = [
        ("(+)", "0"), ("(+ 1 2.5)", "3.5"), ("(- 5)", "-5"), ("(- 0.0)", "-0.0"), ("(*)", "1"), ("(/ 2)", "0.5"),
        ("(/ 6 3)", "2"),
        ("(/ 7 2)", "3.5"), ("(/ 1 0.0)", "inf"), ("(quot -7 2)", "-3"), ("(rem -7 2)", "-1"), ("(mod -7 2)", "1"),
        ("(mod -9223372036854775808 -1)", "0"), ("(inc 1)", "2"), ("(inc 1 5)", "6"), ("(dec 1.5)", "0.5"),
        ("(abs -3)", "3"), ("(floor 2.7)", "2"), ("(floor -2.1)", "-3"), ("(ceil 2.1)", "3"), ("(round 2.5)", "3"),
        ("(round -2.5)", "-3"), ("(sqrt 9)", "3.0"), ("(pow 2 10)", "1024"), ("(pow 2 -1)", "0.5"),
        ("(pow 2.0 3)", "8.0"),
        ("(= 1 1.0 1)", "true"), ("(= [1 2] '(1 2.0))", "true"), ("(= {:a 1} {\"a\" 1.0})", "true"),
        ("(= 9007199254740993 9007199254740992.0)", "false"), ("(not= 1 2)", "true"),
        ("(= (/ 0.0 0.0) (/ 0.0 0.0))", "false"),
        ("(= 'a :a)", "false"), ("(= (set [1 2]) (set [2 1]))", "true"), ("(< 1 2 3)", "true"), ("(< 1 3 2)", "false"),
        ("(<= \"a\" \"b\")", "true"), ("(< \"a\")", "true"), ("(>= 2 2.0)", "true"), ("(not 0)", "false"),
        ("(nil? nil)", "true"), ("(empty? \"\")", "true"), ("(empty? {})", "true"), ("(string? \"a\")", "true"),
        ("(number? 1.5)", "true"), ("(integer? 1.5)", "false"), ("(float? 1.5)", "true"), ("(boolean? false)", "true"),
        ("(list? [])", "true"), ("(map? {})", "true"), ("(set? (set))", "true"), ("(keyword? :a)", "true"),
        ("(symbol? 'a)", "true"), ("(function? inc)", "true"), ("(function? :a)", "false"),
        ("(str 1 \"a\" nil :k 'b 1.0 [\"x\" nil])", "\"1a:kb1.0[\\\"x\\\" nil]\""),
        ("(str {:a 1} (set [1]))", "\"{:a 1}#{1}\""),
        ("(split \"a,b,,\" \",\")", "[\"a\" \"b\" \"\" \"\"]"), ("(split \",a,,b,\" #\",\")", "[\"a\" \"\" \"b\"]"),
        ("(split \"\" \",\")", "[\"\"]"), ("(split \"\" #\",\")", "[]"),
        ("(split \"abc\" \"\")", "[\"a\" \"b\" \"c\"]"),
        ("(split \"a1b22c\" #\"[0-9]+\")", "[\"a\" \"b\" \"c\"]"),
        ("(split \"a-b--c\" #\"(-)\")", "[\"a\" \"b\" \"\" \"c\"]"),
        ("(split \"  Hé, ho \" #\"[^a-zA-Z]+\")", "[\"H\" \"ho\"]"), ("(split \"abc\" #\"\")", "[\"a\" \"b\" \"c\"]"),
        ("(join \"-\" [1 \"b\" nil])", "\"1-b-\""), ("(join [1 2])", "\"12\""), ("(trim \" \\ta b\\n\")", "\"a b\""),
        ("(lower \"ÄBC\")", "\"äbc\""), ("(upper \"straße\")", "\"STRASSE\""), ("(upper \"abc\")", "\"ABC\""),
        ("(replace \"aXbX\" \"X\" \"-\")", "\"a-b-\""),
        ("(replace \"a1b22\" #\"([0-9]+)\" \"<$1$$>\")", "\"a<1$>b<22$>\""),
        ("(contains? \"hello\" \"ell\")", "true"), ("(contains? {:a 1} \"a\")", "true"),
        ("(contains? [1 2] 2.0)", "true"),
        ("(contains? nil 1)", "false"), ("(starts-with? \"abc\" \"ab\")", "true"),
        ("(ends-with? \"abc\" \"bc\")", "true"),
        ("(substring \"héllo\" 1 3)", "\"él\""), ("(substring \"abc\" 1)", "\"bc\""), ("(substring \"abc\" 3)", "\"\""),
        ("(re-match #\"b+\" \"abbc\")", "\"bb\""), ("(re-match #\"(a)(x)?\" \"abc\")", "[\"a\" \"a\" nil]"),
        ("(re-match #\"z\" \"abc\")", "nil"), ("(re-find-all #\"[0-9]\" \"a1b2\")", "[\"1\" \"2\"]"),
        ("(format \"%d|%5d|%-5d|%05d\" 1 22 33 -44)", "\"1|   22|33   |-0044\""),
        ("(format \"%.2f %f %x %s %% %e\" 2.675 1 255 [1] 12345.678)", "\"2.67 1.000000 ff [1] % 1.234568e+04\""),
        ("(format \"%.0f %.1f %5s|%-5s|%.2s\" 0.5 0.25 \"ab\" \"é\" \"xyz\")", "\"0 0.2    ab|é    |xy\""),
        ("(parse-int \"-12\")", "-12"), ("(parse-int \"1x\" 0)", "0"), ("(parse-int \"9223372036854775808\")", "nil"),
        ("(parse-int \"-9223372036854775808\")", "-9223372036854775808"), ("(parse-float \"1e3\")", "1000.0"),
        ("(parse-float \"0x1p3\")", "nil"), ("(keyword \"a\")", ":a"), ("(symbol :a)", "a"), ("(name 'a)", "\"a\""),
        ("(get {:a 1} \"a\")", "1"), ("(get {:a nil} :a 3)", "nil"), ("(get [1 2] 5 :d)", ":d"), ("(get nil 1)", "nil"),
        ("(get (set [1 2]) 2.0)", "2"), ("(get-in {:a [{:b 7}]} [:a 0 :b])", "7"), ("(get-in {:a 1} [:b :c] 9)", "9"),
        ("(assoc {:a 1} :b 2 \"a\" 3)", "{:a 3 :b 2}"), ("(assoc nil 1.0 2)", "{1 2}"),
        ("(dissoc {:a 1 :b 2} :a)", "{:b 2}"),
        ("(update {:a 1} :a + 5 6)", "{:a 12}"), ("(update nil :a (lambda (old) (nil? old)))", "{:a true}"),
        ("(let ((f update)) (f {:a 1} :a + 2 3))", "{:a 6}"), ("(let ((f update)) (f {:a 1} :a inc))", "{:a 2}"),
        ("(keys {:a 1 :b 2})", "[:a :b]"), ("(vals nil)", "[]"), ("(merge {:a 1} nil {\"a\" 2 :c 3})", "{:a 2 :c 3}"),
        ("(set [1 2 1.0])", "#{1 2}"), ("(conj [1] 2 3)", "[1 2 3]"), ("(conj nil 1)", "[1]"),
        ("(conj {:a 1} [:b 2])", "{:a 1 :b 2}"),
        ("(conj (set [1]) 1 2)", "#{1 2}"), ("(list 1 [2])", "[1 [2]]"), ("(count \"héé\")", "3"), ("(count nil)", "0"),
        ("(first [])", "nil"), ("(rest [1 2])", "[2]"), ("(rest nil)", "[]"), ("(last [1 2])", "2"),
        ("(nth [1 2] 1)", "2"),
        ("(nth [1] 4 :x)", ":x"), ("(take 2 [1 2 3])", "[1 2]"), ("(drop -1 [1])", "[1]"),
        ("(concat [1] nil (set [2]))", "[1 2]"),
        ("(append [1] 2 3)", "[1 2 3]"), ("(cons 0 [1])", "[0 1]"), ("(reverse [1 2])", "[2 1]"),
        ("(range 3)", "[0 1 2]"),
        ("(range 1 6 2)", "[1 3 5]"), ("(sort [3 \"a\" nil 1.5 true [1] :b])", "[nil true 1.5 3 \"a\" :b [1]]"),
        ("(sort-by (lambda (x) (- x)) [1 3 2])", "[3 2 1]"),
        ("(sort-by first [[1 :a] [0 :b] [1 :c]])", "[[0 :b] [1 :a] [1 :c]]"),
        ("(distinct [1 1.0 \"a\" :a 2])", "[1 \"a\" 2]"), ("(map (lambda (x) (* x 2)) [1 2])", "[2 4]"),
        ("(filter (lambda (x) (> x 1)) [1 2 3])", "[2 3]"), ("(reduce + [1 2 3])", "6"), ("(reduce + [])", "nil"),
        ("(reduce + 10 [1 2])", "13"), ("(fold (lambda (a x) (str a x)) \"\" [1 2])", "\"12\""),
        ("(let ((r reduce)) [(r + [1 2]) (r + 5 [1 2])])", "[3 8]"),
        ("(flat-map (lambda (x) [x x]) [1 2])", "[1 1 2 2]"),
        ("(group-by (lambda (x) (mod x 2)) [1 2 3])", "{1 [1 3] 0 [2]}"), ("(zip [1 2] [:a :b :c])", "[[1 :a] [2 :b]]"),
        ("(any? (lambda (x) (> x 1)) [1 2])", "true"), ("(all? integer? [1 2.0])", "false"),
        ("(for-each inc [1])", "nil"),
        ("(apply + [1 2 3])", "6"), ("(apply (lambda (a b) (- a b)) [5 3])", "2"), ("(sum [1 2.5])", "3.5"),
        ("(sum [])", "0"),
        ("(sum [9223372036854775807 1 -1])", "9223372036854775807"), ("(sum [0.1 0.2 0.3])", "0.6"),
        ("(min [3 1 2])", "1"),
        ("(max 3 1.5)", "3"), ("(min [])", "nil"), ("(max [\"a\" \"b\"])", "\"b\""), ("(mean [1 2])", "1.5"),
        ("(mean [])", "nil"),
        ("(count-distinct [1 1.0 :a \"a\"])", "2"), ("(quantile 0.5 [4 1 3 2])", "2"),
        ("(quantile [4 1 3 2] 0.5)", "2"), ("(median [4 1 3 2])", "2"), ("(median [])", "nil"),
        ("(quantile 1 [18446744073709551616 1 18446744073709551615])", "18446744073709551616"),
        ("(join [1 2] \",\")", "\"1,2\""), ("(re-match \"abbc\" #\"b+\")", "\"bb\""),
        (
            "(parse-json \"{\\\"a\\\":[1,2.0,\\\"\\\\u00e9\\\"],\\\"b\\\":null,\\\"a\\\":true}\")",
            "{\"a\" true \"b\" nil}"
        ),
        ("(to-json {:a [1 2.5 nil \"x\\n\"] 1 true})", "\"{\\\"a\\\":[1,2.5,null,\\\"x\\\\n\\\"],\\\"1\\\":true}\""),
        ("(parse-time \"1970-01-02\")", "86400000"), ("(parse-time \"2024-02-30\")", "nil"),
        ("(parse-time \"2024-02-29T12:34:56.789+01:00\")", "1709206496789"),
        ("(format-time 1709206496789)", "\"2024-02-29T11:34:56.789Z\""),
        ("(format-time -1)", "\"1969-12-31T23:59:59.999Z\""),
        ("(format-time 0 \"dd/MMM/yyyy:HH:mm:ss Z\")", "\"01/Jan/1970:00:00:00 +0000\""),
        ("(parse-time \"10/Oct/2000:13:55:36 -0700\" \"dd/MMM/yyyy:HH:mm:ss Z\")", "971211336000"),
        ("(= (hash 1) (hash 1.0))", "true"), ("(= (hash {:a 1 :b 2}) (hash {\"b\" 2 \"a\" 1}))", "true"),
        ("(now)", "1700000000000"),
    ]

    @Test(arguments: values)
    func `builtins return the expected values`(_ row: (String, String)) {
        #expect(MachineRunner.show(row.0) == row.1)
    }

    /// The expected values come from Python.
    @Test(arguments: [
        ("(+ 18446744073709551615 1)", "18446744073709551616"), ("(- 18446744073709551615 18446744073709551614)", "1"),
        ("(* 18446744073709551615 18446744073709551615)", "340282366920938463426481119284349108225"),
        ("(inc 18446744073709551615)", "18446744073709551616"), ("(dec 9223372036854775808)", "9223372036854775807"),
        ("(mod 18446744073709551615 16)", "15"), ("(mod -18446744073709551615 7)", "6"),
        ("(rem -18446744073709551615 7)", "-1"), ("(quot -18446744073709551615 7)", "-2635249153387078802"),
        ("(quot 340282366920938463463374607431768211455 10000000000000000003)", "34028236692093846336"),
        ("(rem 340282366920938463463374607431768211455 10000000000000000003)", "1289897355486672447"),
        ("(/ 18446744073709551615 5)", "3689348814741910323"), ("(/ 18446744073709551615 2)", "9.223372036854776e+18"),
        ("(pow 18446744073709551615 3)", "6277101735386680762814942322444851025767571854389858533375"),
        ("(- 9223372036854775808)", "-9223372036854775808"), ("(abs -9223372036854775809)", "9223372036854775809"),
        ("(round 18446744073709551615)", "18446744073709551615"),
        ("(+ 18446744073709551615 0.5)", "1.8446744073709552e+19"),
        ("(sum [18446744073709551615 18446744073709551614 -3])", "36893488147419103226"),
        ("(sum [18446744073709551615 -18446744073709551614])", "1"),
        ("(mean [18446744073709551616 0])", "9.223372036854776e+18"),
        (
            "(format \"%d|%25d\" 18446744073709551615 -9223372036854775809)",
            "\"18446744073709551615|     -9223372036854775809\""
        ),
        ("(list (integer? 18446744073709551615) (float? 18446744073709551615))", "[true false]"),
        ("(parse-json \"-18446744073709551615\")", "-18446744073709551615"),
    ])
    func `arithmetic on integers beyond 64 bits is exact`(_ row: (String, String)) {
        #expect(MachineRunner.show(row.0) == row.1)
    }

    @Test(arguments: [
        ("(+ 9223372036854775807 1)", EvaluationError.Code.integerOverflow(operation: "+")),
        ("(+ 9223372036854775807 1 \"a\")", .typeMismatch(operation: "+", expected: "a number", found: "a string")),
        ("(- -9223372036854775808)", .integerOverflow(operation: "-")),
        ("(/ -9223372036854775808 -1)", .integerOverflow(operation: "/")),
        ("(/ 1.5 0)", .divisionByZero(operation: "/")),
        ("(inc \"a\")", .typeMismatch(operation: "inc", expected: "a number", found: "a string")),
        ("(quot 1.0 2)", .typeMismatch(operation: "quot", expected: "an integer", found: "a float")),
        ("(pow 10 19)", .integerOverflow(operation: "pow")),
        ("(floor 1.0e300)", .integerOverflow(operation: "floor")),
        ("(< 1 \"a\")", .typeMismatch(operation: "<", expected: "a number", found: "a string")),
        ("(if (< \"a\" 1) 1 2)", .typeMismatch(operation: "<", expected: "a string", found: "an integer")),
        ("(sum [9223372036854775807 1])", .integerOverflow(operation: "sum")),
        ("(sum [1234567890123456789012345678])", .integerOverflow(operation: "sum")),
        ("(quot 18446744073709551615 0)", .divisionByZero(operation: "quot")),
        (
            "(quot 18446744073709551615 \"a\")",
            .typeMismatch(operation: "quot", expected: "an integer", found: "a string")
        ),
        ("(sum [1 \"a\"])", .typeMismatch(operation: "sum", expected: "a number", found: "a string")),
        ("(substring \"abc\" 2 1)", .indexOutOfRange(operation: "substring", index: 1, count: 3)),
        ("(nth [1] 1)", .indexOutOfRange(operation: "nth", index: 1, count: 1)),
        ("(let ((m {:a 1})) (map m [1]))", .typeMismatch(operation: "map", expected: "a function", found: "a map")),
        ("(get 5 1)", .typeMismatch(operation: "get", expected: "a map", found: "an integer")),
        ("(assoc {} inc 1)", .typeMismatch(operation: "assoc", expected: "a key", found: "a function")),
        ("(count 5)", .typeMismatch(operation: "count", expected: "a sequence", found: "an integer")),
        ("(re-match #\"(a+)+$\" \"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab\")", .regexLimit),
        ("(to-json inc)", .typeMismatch(operation: "to-json", expected: "a JSON value", found: "a function")),
    ])
    func `builtins fail with the expected error codes`(_ row: (String, EvaluationError.Code)) {
        guard case .failure(let error) = MachineRunner.run(row.0).outcome else {
            Issue.record("\(row.0) gave \(MachineRunner.show(row.0))")
            return
        }

        #expect(error.code == row.1)
    }
}
