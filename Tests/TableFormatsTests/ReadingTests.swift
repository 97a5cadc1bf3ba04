import Columns
import CoreTypes
import SQLBinder
import TableFormats
import Testing

struct ReadingTests {
    private typealias Case = (text: String, options: [String: String], expected: String)

    /// Checks the whole result, or a part of the error if the expectation starts with `!`.
    private func check(_ name: String, _ cases: [Case], fields: [Field]? = nil) throws {
        for (text, options, expected) in cases {
            let scratch = try Scratch([name: text])
            let found = scratch.read(scratch.reference(name, options, fields: fields))
            let isRight = expected.hasPrefix("!") ? found.contains(expected.dropFirst()) : found == expected
            #expect(isRight, "\(text.suffix(80).debugDescription) gave \(found.suffix(400))")
        }
    }

    @Test func `CSV dialects are detected or taken from options`() throws {
        let plain = "a BIGINT, b TEXT / 1|x / 2|y"
        try self.check(
            "t.csv",
            [
                ("a,b\n1,x\n2,y\n", [:], plain), ("\u{FEFF}a;b\r\n1;x\r\n2;y", [:], plain),
                ("a\tb\r1\tx\r2\ty\r", [:], plain), ("a, b\n1, x\n2, y\n", [:], plain),
                ("sep=:\na:b\n1:x\n\n2:y\n\u{1A}", [:], plain), ("a,b\n1,x\na,b\n2,y,,\n", [:], plain),
                ("\"a\",\"b\"\r\n\"1\",\"x\"\r\n2, \"y\" \r\n", [:], plain),
                ("x\na b\n#\"\n1 x\n2 y\n", ["skip": "1", "sep": " ", "comment": "#"], plain),
                ("Report,,\na,b,c\n1,2,3\n", [:], "a BIGINT, b BIGINT, c BIGINT / 1|2|3"),
                ("1,x\n2,y\n", [:], "column1 BIGINT, column2 TEXT / 1|x / 2|y"),
                ("0.0\n10.5\n", [:], "column1 DOUBLE / 0.0 / 10.5"),
                ("1,2\n3,4\n", ["header": "true"], "1 BIGINT, 2 BIGINT / 3|4"),
                ("a,,a,A\n", [:], "a TEXT, column2 TEXT, a_2 TEXT, A_3 TEXT"),
                ("a,b\n\"x\n\"\"y\"\"\",5\" pipe\n\"\",\n", [:], "a TEXT, b TEXT / x\n\"y\"|5\" pipe / |~"),
                ("a,b\n\"x\\\"y\",z\n", [:], "a TEXT, b TEXT / x\"y|z"),
                ("a,b\n\"x,y\"\n", ["quote": ""], "a TEXT, b TEXT / \"x|y\""),
                ("a,b\n-,\n\"-\",x\n", ["nullstr": "-"], "a TEXT, b TEXT / ~| / -|x"),
                ("a,b\n1,x\n,\n", [:], "a BIGINT, b TEXT / 1|x / ~|~"),
                ("a,b\n1,x\n,\n2,y\n", ["skip_empty_rows": "true"], plain),
                ("a,b\n1,x\n2\n", ["null_padding": "true"], "a BIGINT, b TEXT / 1|x / 2|~"),
                ("a,b\n1,x\n3\n2,y\n\"4\"4,z\n", ["ignore_errors": "true"], plain),
                ("a,b\n1,x\n2\n", [:], "!'t.csv', line 3: the record has 1 field, but the table has 2"),
                ("a,b\n1,\"x\ny\n", [:], "!line 2: a quoted field is not closed"),
                ("a,b\n1,\"x\n2,y\n", [:], "!line 2: the lines of a quoted field look like separate records"),
                ("", [:], "!it is empty"), ("a\n", ["heder": "true"], "!did you mean header?"),
                ("a\n", ["sep": "||"], "!one ASCII character"),
            ]
        )
    }

    @Test func `CSV types are inferred without losing information`() throws {
        try self.check(
            "t.csv",
            [
                ("a,b,c\n1,1.5,TRUE\nNA, 2 ,false\n", [:], "a BIGINT, b DOUBLE, c BOOLEAN / 1|1.5|true / ~|2.0|false"),
                ("a,b\n007,+1\n8,2\n", [:], "a TEXT, b TEXT / 007|+1 / 8|2"),
                ("a;b\n1.234,5;1.000\n", [:], "a DOUBLE, b BIGINT / 1234.5|1000"),
                ("a\n9223372036854775808\n", [:], "a DECIMAL(38,0) / 9223372036854775808"),
                ("a\n9007199254740993\n0.5\n", [:], "a TEXT / 9007199254740993 / 0.5"),
                ("a\n1\n-Infinity\nNaN\n", [:], "a DOUBLE / 1.0 / -Infinity / NaN"),
                ("a,b\n2024-02-29,2024-02-30\n", [:], "a DATE, b TEXT / 2024-02-29|2024-02-30"),
                (
                    "a\n2024-01-02\n2024-01-02T03:04:05\n", [:],
                    "a TIMESTAMP / 2024-01-02 00:00:00 / 2024-01-02 03:04:05"
                ),
                ("a\n2024-01-02 03:04:05+02:00\n", [:], "a TIMESTAMPTZ / 2024-01-02 01:04:05+00"),
                ("a\n01/02/2024\n", [:], "a TEXT / 01/02/2024"),
                ("a\n01/02/2024\n", ["dateformat": "%d/%m/%Y"], "a DATE / 2024-02-01"),
                (
                    "a\n3 Mar 24 12:30 AM\n", ["timestampformat": "%d %b %y %I:%M %p"],
                    "a TIMESTAMP / 2024-03-03 00:30:00"
                ),
                ("a\n1\n", ["all_varchar": "true"], "a TEXT / 1"),
            ]
        )
    }

    @Test func `a value after the sample that contradicts the inferred type is an error`() throws {
        let pairs = [
            ("1", "1.5"), ("1", "007"), ("1", "x"), ("1.5", "9007199254740993"), ("true", "1"),
            ("2024-01-02", "2024-01-02 03:04:05"), ("2024-01-02 03:04:05", "2024-01-02 03:04:05+02"),
        ]
        let options = ["sample_size": "10"]
        let csv: [Case] = pairs.map { usual, other in
            (
                "a\n" + String(repeating: usual + "\n", count: 2_100) + other, options,
                "!line 2102: '\(other)' in the column 'a'"
            )
        }
        let lines = String(repeating: "{\"a\":1}\n", count: 2_100)

        try self.check("t.csv", csv)
        try self.check(
            "t.json",
            [
                (lines + "{\"a\":\"007\"}", options, "!line 2101: '\"007\"' in the column 'a' is not a valid BIGINT"),
                (lines + "{\"a\":1,\"b\":2}", options, "!line 2101: the field 'b' did not occur in the sample"),
                (lines + "{\"a\":1,\"b\":2}", ["sample_size": "-1"], "!1|~ / 1|2"),
            ]
        )
    }

    @Test func `declared columns are matched by name or by position`() throws {
        let fields = [Field("id", .integer, isNullable: false), Field("price", .decimal(precision: 9, scale: 2))]
        let expected = "id INTEGER, price DECIMAL(9,2) / 1|1234.50"

        try self.check(
            "t.csv",
            [
                ("1,1234.5\n", [:], expected), ("PRICE,x,id\n1234.5,y,1\n", [:], expected),
                ("a,b\n1,1234.5\n", [:], expected), ("1|1234.5|\n", [:], expected),
                ("id;price\n1,0;1.234,50\n", ["decimal_separator": ","], expected),
                ("id,price\n,1\n1,1234.5\n2,x\n", ["on_error": "skip"], expected),
                ("id,price\n,1\n", [:], "!line 2: the column 'id' is declared NOT NULL"),
                ("id,price\n1.5,1\n", [:], "!'1.5' in the column 'id' is not a valid INTEGER"),
                ("prize,id\n1,1\n", [:], "!it has no column 'price'; did you mean 'prize'?"),
            ],
            fields: fields
        )
        try self.check("t.json", [(#"{"Price":"1234.5","id":1,"x":[]}"#, [:], expected)], fields: fields)
    }

    @Test func `JSON lines and documents are read`() throws {
        let plain = "a BIGINT, b TEXT / 1|x / ~|é\n"
        try self.check(
            "t.json",
            [
                ("{\"a\":1,\"b\":\"x\"}\r\n\n{\"b\":\"\\u00e9\\n\",\"\\u0061\":null}", [:], plain),
                ("\u{FEFF}[\n {\"a\": 1,\n \"b\": \"x\"},\n {\"b\": \"é\\n\"}\n]\n", [:], plain),
                (#"[{"a":1,"b":"x"},{"b":"é\n"}]"#, [:], plain),
                (#"{"a":{"x": [1, " "]},"b":1}{"b":"1"}"#, [:], #"a JSON, b JSON / {"x":[1," "]}|1 / ~|"1""#),
                (#"{"a":1,"A":true,"":"2024-01-02"}"#, [:], "a BIGINT, A_2 BOOLEAN, column3 DATE / 1|true|2024-01-02"),
                ("{\"a\":1}\n{\"a\":0.12345678901234567891}", [:], "a DOUBLE / 1.0 / 0.12345678901234568"),
                ("{\"a\":1}\n{\"a\":\n7\n{\"a\":2}\n", ["on_error": "skip"], "a BIGINT / 1 / 2"),
                ("{\"a\":1}\n{\"a\":}\n", [:], "!'t.json', line 2: "), ("1\n2\n", [:], "!'1' is not a JSON object"),
            ]
        )
    }

    @Test func `text in another encoding is converted or refused`() throws {
        let scratch = try Scratch()
        try scratch.write([0xFF, 0xFE] + "a\tb\né\t1\n".utf16.flatMap { [UInt8($0), 0] }, to: "wide.csv")
        try scratch.write(Array("a,b\n".utf8) + [0xE9] + Array(",1\n".utf8), to: "old.csv")

        let results = [
            scratch.read(scratch.reference("wide.csv")),
            scratch.read(scratch.reference("old.csv", ["encoding": "latin1"])),
        ]
        let refusal = scratch.read(scratch.reference("old.csv"))

        #expect(Set(results) == ["a TEXT, b BIGINT / é|1"])
        #expect(refusal.contains("is not valid UTF-8; specify the encoding"))
    }

    @Test func `files are matched by column name, and their paths provide columns`() throws {
        let scratch = try Scratch([
            "t/day=2024-01-01/x": "a,b\n1,x\n", "t/day=2024-01-02/y": "B;a;c\ny;2;0,5\n", "t/_SUCCESS": "",
            "t/day=2024-01-02/.hidden": "?",
        ])
        let reference = scratch.reference("t/**")
        let table = try scratch.catalog.table(scratch.reference("t/**", ["filename": "true"]))

        let all = scratch.read(reference)
        let first = try table.rows(readBy: table, bounds: [ColumnBound(field: 3, lower: nil, upper: .int64(19_723))])

        #expect(all == "a BIGINT, b TEXT, c DOUBLE, day DATE / 1|x|~|2024-01-01 / 2|y|0.5|2024-01-02")
        #expect(first == ["1|x|~|2024-01-01|\(scratch.path)/t/day=2024-01-01/x"])
    }

    @Test(arguments: 0..<6 as Range<UInt64>) func `every split size gives the rows that were written`(
        seed: UInt64
    ) throws {
        var random = SplitMix64(seed: seed)
        let pieces = seed == 0 ? ["a"] : ["a", "bcdefgh", ",", "\"", "\n", "\r\n", "\n1,x\n", "é"]
        var (text, expected) = ("n,t\n", "n BIGINT, t TEXT")
        for row in 0..<1_500 {
            let length = row == 700 ? 15_000 : Int.random(in: 1...40, using: &random)
            let value = (0..<length).compactMap { _ in pieces.randomElement(using: &random) }.joined()
            let cell = seed == 0 ? value : "\"" + value.replacing("\"", with: "\"\"") + "\""
            let blank = seed == 5 && row % 97 == 0 ? " " : ""
            text += "\(row),\(blank)\(cell)" + (seed % 2 == 1 ? "\r\n" : "\n")
            expected += " / \(row)|\(value)"
        }
        let scratch = try Scratch(["t.csv": text])

        let sizes = [Int64(5_003), 40_001, 1 << 20].filter { size in
            scratch.read(scratch.reference("t.csv", ["sample_size": "8"]), splitBytes: size) != expected
        }

        #expect(sizes == [])
    }

    @Test func `statistics are estimated from several offsets`() throws {
        let text = "key,group\n" + (100_000..<130_000).map { "\($0),\($0 % 7)\n" }.joined()
        let scratch = try Scratch(["t.csv": text])
        var catalog = scratch.catalog
        catalog.splitBytes = 50_000

        let statistics = try catalog.table(scratch.reference("t.csv", ["sample_size": "800"])).statistics

        #expect(statistics.rowCount == 30_001 || statistics.rowCount == 30_000)
        #expect(statistics.columns[1].distinctCount == 7)
        #expect((25_000...30_000).contains(statistics.columns[0].distinctCount ?? 0))
    }

    @Test func `another connector is a table with declared columns`() throws {
        let options = ["kind": "events", "records": "3"].mapValues { TableOption(.text($0)) }
        let scratch = try Scratch()

        let rows = scratch.read(TableReference(connector: "generate", options: options, fields: [Field("no", .text)]))
        let refusal = scratch.read(TableReference(connector: "generate", options: options))

        #expect(rows == "no TEXT / ~ / ~ / ~")
        #expect(refusal.contains("its columns are not declared"))
    }
}
