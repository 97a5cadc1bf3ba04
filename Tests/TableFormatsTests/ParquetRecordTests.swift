import Columns
import ConnectorKit
import FilesConnector
import SQLBinder
import TableFormats
import Testing

struct ParquetRecordTests {
    private let columns = [("day", "date"), ("at", "time"), ("total", "decimal(30,2)"), ("tags", "json")]

    private func write(_ lines: String, in scratch: Scratch) throws {
        let columns = SettingValue.list(self.columns.map { .list([.string($0.0), .string($0.1)]) })
        let options = ["format": .string("parquet"), "columns": columns, "overwrite": .boolean(true)]
        let call = ConnectorSettings(name: "distributed-path", arguments: [.string(scratch.path)], options: options)
        let sink = try #require(try TypedRecords.sink(call, of: FilesConnector()))
        try sink.prepare()
        let writer = try sink.makeWriter(partition: 0, attempt: 0, contentType: .json)
        do {
            try unsafe Array(lines.utf8).withUnsafeBytes { try unsafe writer.write($0) }
            try sink.commit([writer.finish()])
        } catch {
            sink.abort()
            throw error
        }
    }

    private func source(_ scratch: Scratch, _ options: [String: String] = [:]) throws -> any Source {
        let options = options.merging(["format": "parquet"]) { first, _ in first }.mapValues { SettingValue.string($0) }
        let call = ConnectorSettings(name: "distributed-files", arguments: [.string(scratch.path)], options: options)
        return try #require(try TypedRecords.source(call, of: FilesConnector()))
    }

    /// Returns the lines of all splits, or the error.
    private func text(of source: any Source, splitBytes: Int64 = 100) -> String {
        var text = ""
        let block = SourceBlock(capacity: 64)
        do {
            for split in try source.enumerateSplits(framing: .stream, targetBytes: splitBytes) {
                let reader = try source.makeReader(for: split, framing: .stream)
                while try reader.poll(into: block) == .block {
                    text += unsafe Bytes(block.base, count: block.count).string
                }
            }
            return text
        } catch {
            return error.message
        }
    }

    @Test func `keys and values fill the columns by name and by position`() throws {
        let scratch = try Scratch()
        let results = [
            #"{"key":86400001,"value":[-1,0.30000000000000004,["a"]]}"#,
            #"{"key":["1970-01-02","1969-12-31T23:59:59.999Z"],"value":{"tags":["a"],"total":"0.3"}}"#,
        ]

        try self.write(results.joined(separator: "\n") + "\n", in: scratch)

        let record = #"{"day":86400000,"at":-1,"total":0.30,"tags":["a"]}"# + "\n"
        #expect(self.text(of: try self.source(scratch)) == record + record)
        for invalid in [
            #"{"key":"x","value":1}"#, #"{"key":1,"value":{"total":1,"x":1}}"#, #"{"key":1,"value":[1,2,3,4]}"#,
        ] {
            #expect(throws: ConnectorError.self) { try self.write(invalid + "\n", in: scratch) }
        }
    }

    @Test func `options and the fields of the job determine the records`() throws {
        let scratch = try Scratch()
        try self.write(#"{"key":0,"value":[1,"12345678901234567.89"]}"# + "\n", in: scratch)
        let cases: [(options: [String: String], field: String, expected: String)] = [
            (["times": "micros"], "at", #"{"at":1000}"#), (["times": "text"], "day", #"{"day":"1970-01-01"}"#),
            (["decimals": "scaled"], "total", ":1234567890123456789}"), (["decimals": "text"], "total", #"567.89"}"#),
            ([:], "total", "set :decimals 'text"), ([:], "totl", "did you mean 'total'?"),
        ]
        for (options, field, expected) in cases {
            let projected = try self.source(scratch, options).capabilities.variants.projected?([field], [field])
            let text = self.text(of: try #require(projected))

            #expect(text.contains(expected))
        }
    }

    @Test func `each row group belongs to one split, and a position identifies its row`() throws {
        let scratch = try Scratch()
        let count = 70_000
        var column = Column(.int64, count: 2_000)
        let reference = scratch.reference("t.parquet", ["row_group_size": "4000"])
        let destination = try scratch.catalog.destination(reference, fields: [Field("n", .bigint)])
        var bytes: [UInt8] = []
        let encoder = try destination.makeEncoder()
        for start in stride(from: 0, to: count, by: column.count) {
            column = Column(.int64, (start..<start + column.count).map { .int64(Int64($0)) })
            try encoder.encode(ColumnBatch([column], count: column.count)) { bytes += $0.array }
        }
        try encoder.finish { bytes += $0.array }
        try scratch.write(bytes, to: "t.parquet")
        let source = try self.source(scratch)

        let isComplete = self.text(of: source, splitBytes: 10_000) == (0..<count).map { "{\"n\":\($0)}\n" }.joined()
        let record = try source.capabilities.findRecord?(68_000 << 18 + 12, reference.paths[0])

        #expect(isComplete)
        #expect(record?.row == 68_002)
        #expect(record?.text == Array(#"{"n":68001}"#.utf8))
    }
}
