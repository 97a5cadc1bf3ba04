import Columns
import ConnectorKit
import SQLBinder
import TableFormats
import Testing

struct WritingTests {
    private let fields = [Field("n", .bigint), Field("t", .text)]
    private let batch = ColumnBatch(
        [
            Column(.int64, [.int64(-1), .null, .int64(3), .null]),
            Column(.bytes, [.text("a,\"b\"\n"), .text(""), .text("=1+1"), .null]),
        ],
        count: 4
    )

    @Test(arguments: ["t.csv", "t.tsv", "t.csv.gz", "t.jsonl.zst", "t.json", "t.parquet", "parts"])
    func `written rows are read back`(name: String) throws {
        let scratch = try Scratch()

        try scratch.copy(self.batch, self.fields, to: scratch.reference(name))

        #expect(scratch.read(scratch.reference(name)) == "n BIGINT, t TEXT / -1|a,\"b\"\n / ~| / 3|=1+1 / ~|~")
        #expect(try scratch.names() == [name])
    }

    @Test func `options determine the text`() throws {
        let cases: [(name: String, options: [String: String], rows: Range<Int>, expected: String)] = [
            ("t.csv", [:], 0..<4, "n,t\n-1,\"a,\"\"b\"\"\n\"\n,\"\"\n3,\"'=1+1\"\n,\n"), ("t.csv", [:], 0..<0, "n,t\n"),
            ("t.csv", ["header": "false", "delimiter": ";", "null": "=1+1"], 2..<4, "3;\"'=1+1\"\n=1+1;=1+1\n"),
            ("t.csv", ["escape_formulas": "false"], 2..<3, "n,t\n3,=1+1\n"),
            ("t.json", [:], 1..<2, "{\"n\":null,\"t\":\"\"}\n"), ("t.json", ["array": "true"], 0..<0, "[]\n"),
            ("t.json", ["array": "true"], 2..<4, "[\n{\"n\":3,\"t\":\"=1+1\"},\n{\"n\":null,\"t\":null}\n]\n"),
        ]
        let scratch = try Scratch()
        for (name, options, rows, expected) in cases {
            try scratch.copy(self.batch[rows], self.fields, to: scratch.reference(name, options))

            #expect(try scratch.text(of: name) == expected)
        }
    }

    @Test func `a file is replaced only by a commit, and never if it is an input`() throws {
        let scratch = try Scratch(["t.csv": "old", ".t.csv.weir-tmp-1-1/part-00000.a0": "left by a killed run"])
        let existing = try scratch.catalog.destination(scratch.reference("t.csv"), fields: self.fields)
        let new = try scratch.catalog.destination(scratch.reference("new/t.csv"), fields: self.fields)

        for destination in [existing, new] {
            try destination.sink.prepare()
            _ = try destination.part(self.batch)
            destination.sink.abort()
        }

        #expect(try scratch.names() + [scratch.text(of: "t.csv")] == ["t.csv", "old"])
        #expect(existing.isSingleOutput)
        #expect(throws: ConnectorError.self) { try existing.sink.checkSpares(["\(scratch.path)/./t.csv"]) }
    }

    @Test func `an abort after a commit removes a new file, but not one that replaced another`() throws {
        let scratch = try Scratch(["old.csv": "old"])

        for name in ["old.csv", "new.csv"] {
            let destination = try scratch.catalog.destination(scratch.reference(name), fields: self.fields)
            try destination.sink.prepare()
            try destination.sink.commit([destination.part(self.batch)])
            destination.sink.abort()
        }

        #expect(try scratch.names() == ["old.csv"])
    }

    @Test func `a directory has parts named after their format, and is replaced only on request`() throws {
        let scratch = try Scratch()
        var reference = scratch.reference("out")
        reference.format = "parquet"

        try scratch.copy(self.batch, self.fields, to: reference)
        #expect(throws: ConnectorError.self) { try scratch.copy(self.batch, self.fields, to: reference) }
        reference.options["overwrite"] = TableOption(.text("true"))
        try scratch.copy(self.batch[2..<3], self.fields, to: reference)

        let declared = scratch.reference("out", fields: [Field("T", .text), Field("n", .double)])
        #expect(try scratch.names(in: "out") == ["_SUCCESS", "part-00000.parquet"])
        #expect(scratch.read(declared) == "T TEXT, n DOUBLE / =1+1|3.0")
    }
}
