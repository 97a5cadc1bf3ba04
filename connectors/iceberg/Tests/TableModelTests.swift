import Columns
import ConnectorKit
import CoreTypes
@testable import IcebergConnector
import ObjectStorage
import Parquet
import RecordCodecs
import SeedKit
import TableKit
import Testing
import WireFormat

/// Writes tables to a store in memory, and compares what scans return with the written rows.
@Suite struct TableModelTests {
    private static let schema = RowSchema(fields: [
        Field("number", .bigint), Field("time", .timestamp), Field("name", .text),
        Field("price", .decimal(precision: 20, scale: 2)),
    ])

    private let store = MemoryStore()
    private let call = ConnectorSettings(name: "iceberg-table", arguments: [.string("s3://lake/t")], options: [:])
    private var connector: IcebergConnector { IcebergConnector(ConnectorContext(), stores: self.store) }

    private static func row(_ random: inout SplitMix64) -> [Scalar] {
        let numbers = (0..<4).map { _ in Int64.random(in: -20...20, using: &random) }
        let name = (0..<abs(numbers[2])).map { _ in ["a", "é", "\u{10FFFF}"].randomElement(using: &random) ?? "" }
            .joined()
        let row: [Scalar] = [
            .int64(numbers[0]), .int64(numbers[1] * 21_600_000_000), .text(name), .int128(Int128(numbers[3])),
        ]
        return row.map { random.next() % 8 == 0 ? .null : $0 }
    }

    private func append(_ rows: [[Scalar]], by partitioning: String, outputID: String? = nil) throws {
        let call = self.call.setting("partition-by", to: .string(partitioning)).setting(
            "properties",
            to: .map(["commit.manifest.min-count-to-merge": .integer(2)])
        )
        let sink = try self.connector.makeSink(call, writing: Self.schema)
        try sink.prepare()
        let columns = Self.schema.fields.enumerated().map { index, field in
            Column(field.type.storage, rows.map { $0[index] })
        }
        var bytes: [UInt8] = []
        try sink.makeEncoder().encode(ColumnBatch(columns, count: rows.count)) { bytes += $0.array }
        let writer = try sink.makeWriter(partition: 0, attempt: 0, contentType: .bytes)
        for start in stride(from: 0, to: bytes.count, by: 19) {
            try unsafe bytes[start...].prefix(19).withUnsafeBytes { try unsafe writer.write($0) }
        }
        try ConnectorCaller(outputID: outputID, isCancelled: { false }).run { try sink.commit([writer.finish()]) }
    }

    private func scan(_ bounds: [ColumnBound] = []) throws -> [[Scalar]] {
        let (table, description) = try self.connector.open(self.call, as: Self.schema)
        let request = ScanRequest(columns: [0, 1, 2, 3], bounds: bounds)
        let reader = try self.connector.reopen(self.call, as: Self.schema, from: description).makeReader(for: request)
        var rows: [[Scalar]] = []
        for split in try table.splits(for: request) {
            try reader.open(split)
            while case let count = try reader.advance(), count > 0 {
                let columns = try request.columns.map { try reader.column($0, rows: nil) }
                rows += (0..<count).map { row in columns.map { $0[row] } }
            }
        }
        return rows
    }

    @Test func `a slow writer removes the version that it has created again`() throws {
        try self.append([[.int64(1), .null, .null, .null]], by: "number")
        let catalog = FolderCatalog(path: "s3://lake/t", files: TableFiles(stores: self.store), allowsMove: false)
        let update = TableUpdate(
            properties: [
                "write.metadata.delete-after-commit.enabled": "true", "write.metadata.previous-versions-max": "1",
            ],
            removals: []
        )
        let stale = try catalog.table()
        for _ in 0..<3 { _ = try catalog.commit(update, to: catalog.table()) }

        let outcome = try catalog.commit(update, to: stale)

        let versions = try (1...6).filter { try catalog.files.exists("s3://lake/t/metadata/v\($0).metadata.json") }
        let isUnknown = if case .unknown = outcome { true } else { false }
        #expect(isUnknown && versions == [4, 5])
    }

    @Test(arguments: ["number, month(time)", "truncate(3, name), truncate(7, price)", "day(time), bucket(3, name)"])
    func `pruning keeps every row within the bounds`(partitioning: String) throws {
        for seed in Seeds.first(1) {
            let model = Self()
            var random = SplitMix64(seed: seed)
            let commits = (0..<3).map { _ in (0..<6).map { _ in Self.row(&random) } }
            for rows in commits { try model.append(rows, by: partitioning) }

            for (index, row) in commits.joined().enumerated() where row[index % 4] != .null {
                let value = row[index % 4]
                let bound = ColumnBound(
                    field: index % 4,
                    lower: index % 3 == 0 ? nil : value,
                    upper: index % 3 == 1 ? nil : value
                )
                let expected = commits.joined().filter { ValueRange(constant: $0[bound.field]).maySatisfy(bound) }

                #expect(try Set(model.scan([bound])).isSuperset(of: expected), "seed \(seed), \(bound)")
            }
            #expect(try model.scan().count == 18, "seed \(seed)")
        }
    }

    @Test func `a batch job that another node runs again commits once`() throws {
        for id in ["first", "first", "second"] {
            try self.append([[.int64(1), .null, .null, .null]], by: "name", outputID: id)
        }

        #expect(try self.scan().count == 2)
    }

    @Test func `damaged files cause errors and no trap`() throws {
        var random = SplitMix64(seed: 1)
        try self.append([Self.row(&random)], by: "day(time), price")
        let keys = try self.store.listAll(prefix: "").objects.filter { $0.byteCount > 10 && !$0.key.contains("/v1.") }
            .map(\.key)
        var failureCount = 0

        for seed in Seeds.first(25) {
            random = SplitMix64(seed: seed)
            for key in keys {
                let original = try #require(try self.store.get(key, bytesLimit: .max).wait()).bytes
                var bytes = original
                bytes[.random(in: bytes.indices, using: &random)] = original.randomElement(using: &random) ?? 0
                _ = try self.store.put(key, bytes, if: .always).wait()
                if (try? self.scan()) == nil { failureCount += 1 }
                _ = try self.store.put(key, original, if: .always).wait()
            }
        }

        #expect(failureCount > 0)
        #expect(try self.scan().count == 1)
    }

    @Test(arguments: Seeds.first(20))
    func `a rollback is found in a complete history, and expiry is never taken for one`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let parents = [0, 0] + (2...8).map { random.next() % 3 == 0 ? Int.random(in: 1..<$0, using: &random) : $0 - 1 }
        let ancestors = Set(sequence(first: 8) { $0 > 1 ? parents[$0] : nil })

        for oldest in 1...8 {
            let snapshots = (oldest...8).map { id in
                let parent = parents[id] < oldest && seed % 2 == 0 ? "null" : "\(parents[id])"
                return #"{"snapshot-id":\#(id),"sequence-number":\#(id),"parent-snapshot-id":\#(parent)}"#
            }
            let text = """
                {"format-version":2,"location":"t","schema":{"fields":[{"id":1,"name":"a","type":"int"}]},
                "current-snapshot-id":8,"snapshots":[\(snapshots.joined(separator: ","))]}
                """
            let metadata = try TableMetadata(JSONValue(parsing: Array(text.utf8)))

            for own in 1...8 where oldest == 1 || ancestors.contains(own) {
                let descent = SnapshotMarker.descent(from: "\(own):\(own):0", in: metadata)
                #expect(descent == (ancestors.contains(own) ? .kept : .rolledBack))
            }
        }
    }

    @Test func `a table keeps only the newest batch markers`() throws {
        var properties = ["owner": "shop"]

        for number in 0..<CommitMarker.batchLimit + 5 {
            let update = try #require(try CommitMarker(batch: "\(number)").update(of: properties))
            properties = properties.filter { !update.removals.contains($0.key) }.merging(update.properties) { $1 }
        }

        #expect(Set(properties.keys) == Set((5..<CommitMarker.batchLimit + 5).map { "weir.batch.\($0)" } + ["owner"]))
    }
}
