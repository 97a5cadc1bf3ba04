import ConnectorKit
import CoreTypes
import FluentSyntax
import JobPlan
import Testing

@testable import Engine

/// Compares lookup tables with a dictionary, and tests invalid input.
@Suite struct LookupTableTests {
    @Test(arguments: [1, 2, 3, 4] as [UInt64])
    func `each key maps to its most recently added record, and other keys are absent`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var model: [String: Int] = [:]
        var lines: [String] = []
        for number in 0..<random.next(in: 1..<6_000) {
            // Use short keys, long keys and numbers.
            let id = random.next(in: 0..<3_000)
            let key = id % 3 == 0 ? "\(id)" : "\"\(String(repeating: "k", count: id % 40))\(id)\""
            lines.append("{\"n\":\(number),\"id\":\(key)}\n")
            model[key] = number
        }

        let table = try Self.makeTable(lines, blockLines: random.next(in: 1..<500))

        #expect(table.recordCount == model.count, "seed \(seed)")
        for id in 0..<3_000 {
            for key in ["\(id)", "\"\(String(repeating: "k", count: id % 40))\(id)\""] {
                #expect(Self.number(of: key, in: table) == model[key], "seed \(seed), key \(key)")
            }
        }
    }

    @Test(arguments: [5, 6, 7] as [UInt64])
    func `the last message for a key wins, and a message without a value removes the key`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var model: [String: Int] = [:]
        // The limit is small enough that replaced records must be discarded.
        var builder = LookupTableBuilder(try Self.definition(), bytesLimit: 48 << 10)
        for number in 0..<20_000 {
            let id = random.next(in: 0..<300)
            let isText = id % 2 == 0
            let key = isText ? "\"user \(id)\"" : "\(id)"
            let isRemoval = random.chance(percent: 30)
            let value = isRemoval ? nil : "{\"n\":\(number),\"id\":\(key)}"
            model[key] = isRemoval ? nil : number
            try Self.add(value, key: isText ? "user \(id)" : "\(id)", position: number, to: &builder)
        }

        let table = try builder.finish()

        #expect(table.recordCount == model.count, "seed \(seed)")
        for id in 0..<300 {
            let key = id % 2 == 0 ? "\"user \(id)\"" : "\(id)"
            #expect(Self.number(of: key, in: table) == model[key], "seed \(seed), key \(key)")
        }
    }

    private static func add(
        _ value: String?,
        key: String,
        position: Int,
        to builder: inout LookupTableBuilder
    ) throws(LookupTableError) {
        var bytes = Array((value ?? "").utf8) + Array(repeating: 0, count: SourceBlock.padding)
        let count = value?.utf8.count
        var keyBytes = Array(key.utf8)
        let result = unsafe bytes.withUnsafeMutableBytes { space in
            unsafe keyBytes.withUnsafeMutableBytes { key in
                let message = unsafe StreamMessage(
                    value: count.map { unsafe UnsafeRawBufferPointer(rebasing: space[..<$0]) },
                    key: UnsafeRawBufferPointer(key),
                    timestamp: nil,
                    position: Int64(position),
                    split: 0
                )
                return Result { () throws(LookupTableError) in try builder.add(message, ofSplit: "users/0") }
            }
        }
        try result.get()
    }

    @Test(arguments: [
        ("\"2\"", "two, or so"), ("2", "two, or so"), ("2.0", "two, or so"), ("-3", "minus three"), ("7", "seven"),
        ("\"07\"", "seven"), ("\"7\"", nil), ("0", "none"), ("2.5", "more"), ("9223372036854775807", "many"),
        ("4", "four"), ("5", "five"), ("6", nil), ("3", "three"), ("18446744073709551615", "most"), ("10", nil),
    ])
    func `a number finds the CSV key that spells it, unless that is ambiguous`(key: String, name: String?) throws {
        let lines = [
            "1,one", "2,\"two, or so\"", "-3,minus three", "07,seven", "-0,none", "2.50,more", "4.0,four", " 5 ,five",
            "06,six", "6.0,six", "3,three", "03,third", "18446744073709551615,most", "1e1,ten",
        ]
        let table = try Self.makeTable(
            (["id,name"] + lines + ["9223372036854775807,many"]).map { $0 + "\n" },
            format: .csv(CSVDialect(hasHeader: true))
        )

        #expect(Self.text(of: key, "name", in: table) == name)
    }

    @Test(arguments: [
        ("7", "number"), ("\"7\"", "text"), ("\"8\"", "eight"), ("\"08\"", "eight"), ("\"+8\"", "eight"),
        ("\"-8\"", "less"), ("\"8.0\"", "eight"), ("\"8x\"", nil), ("\"\"", nil), ("\"-\"", nil),
        ("\"99999999999999999999\"", nil),
    ])
    func `a string finds the integer key that it spells, unless it matches a string key`(
        key: String,
        name: String?
    ) throws {
        let table = try Self.makeTable([
            "{\"id\":7,\"name\":\"number\"}\n{\"id\":\"7\",\"name\":\"text\"}\n{\"id\":8,\"name\":\"eight\"}\n",
            "{\"id\":-8,\"name\":\"less\"}\n",
        ])

        #expect(Self.text(of: key, "name", in: table) == name)
    }

    @Test func `an integer finds a key that is an integral float`() throws {
        let table = try Self.makeTable(["{\"id\":2.0,\"n\":7}\n"])

        #expect(Self.number(of: "2", in: table) == 7)
    }

    @Test(arguments: ["{\"n\":1}\n", "{\"id\":null}\n", "[1]\n", "{\"id\":1\n"])
    func `a malformed record or one without a key is reported with its location`(line: String) throws {
        let error = #expect(throws: LookupTableError.self) {
            _ = try Self.makeTable(["{\"id\":1}\n", line])
        }

        #expect(error?.description.hasPrefix("table.json at offset 9: ") == true)
    }

    @Test func `an oversized table is refused with an error that states the limit`() throws {
        let lines = (0..<50_000).map { "{\"id\":\($0),\"text\":\"0123456789012345678901234567890123456789\"}\n" }

        let error = #expect(throws: LookupTableError.self) { _ = try Self.makeTable(lines, bytesLimit: 2 << 20) }

        #expect(error?.description.contains("2 MiB") == true)
        #expect(try Self.makeTable(lines, bytesLimit: 16 << 20).byteCount <= 16 << 20)
    }

    @Test func `an empty source produces an empty table`() throws {
        let table = try Self.makeTable([])

        #expect(table.recordCount == 0)
        #expect(Self.number(of: "1", in: table) == nil)
    }

    // MARK: Factories

    private static func definition(_ format: RecordFormat = .json) throws -> TableDefinition {
        let source = ConnectorCall(
            name: "distributed-files",
            arguments: [],
            options: [ConnectorOption(name: "format", value: Self.constant(of: format))],
            range: SourceRange(start: 0, end: 0)
        )
        let call = ConnectorCall(
            name: "table",
            arguments: [.connector(source)],
            options: [ConnectorOption(name: "key", value: .keyword("id"))],
            range: SourceRange(start: 0, end: 0)
        )
        return try TableDefinition(call)
    }

    private static func makeTable(
        _ lines: [String],
        blockLines: Int = 100,
        format: RecordFormat = .json,
        bytesLimit: Int = 64 << 20
    ) throws -> LookupTable {
        var builder = LookupTableBuilder(try Self.definition(format), bytesLimit: bytesLimit)
        let split = Split(id: SplitID(rawValue: 0), resource: "table.json", start: 0, end: nil, weightBytes: 1)
        let block = SourceBlock(capacity: 64)
        var position: Int64 = 0
        for start in stride(from: 0, to: lines.count, by: blockLines) {
            let bytes = Array(lines[start..<min(start + blockLines, lines.count)].joined().utf8)
            block.grow(to: bytes.count, preserving: 0)
            unsafe UnsafeMutableRawBufferPointer(start: block.base, count: bytes.count).copyBytes(from: bytes)
            block.count = bytes.count
            block.position = position
            position += Int64(bytes.count)
            try builder.add(block, of: split)
        }
        try builder.endSplit()
        return try builder.finish()
    }

    private static func constant(of format: RecordFormat) -> Constant {
        guard case .csv = format else { return .symbol(format.name) }
        let header = ConnectorOption(name: "header", value: .boolean(true))
        let range = SourceRange(start: 0, end: 0)
        return .connector(ConnectorCall(name: "csv", arguments: [], options: [header], range: range))
    }

    /// Returns a field of the record for a key given as JSON.
    ///
    /// If `isExact` is true, other spellings of the key do not match.
    private static func field(
        _ name: String,
        of key: String,
        in table: LookupTable,
        isExact: Bool = true,
        _ arena: inout Arena
    ) -> Value? {
        var buffer = ByteBuffer()
        let text = Array(key.utf8) + Array(repeating: 0, count: SourceBlock.padding)
        return unsafe text.withUnsafeBufferPointer { bytes -> Value? in
            guard let start = bytes.baseAddress else { return nil }
            let json = unsafe Bytes(start: start, count: key.utf8.count)
            guard let value = try? JSONReader.read(json, in: &arena) else { return nil }
            guard (try? ValueCodec.encodeKey(value, into: &buffer)) != nil else { return nil }
            let found = isExact ? table.record(of: buffer.bytes) : try? table.record(of: value, encodedIn: &buffer)
            guard let encoded = found else { return nil }
            guard let record = try? ValueCodec.decode(encoded, in: &arena, text: .borrowed) else { return nil }
            for index in 0..<record.count where record.pairs[2 * index].text.string == name {
                return record.pairs[2 * index + 1]
            }
            return nil
        }
    }

    private static func number(of key: String, in table: LookupTable) -> Int? {
        var arena = Arena(limitBytes: 1 << 20)
        return self.field("n", of: key, in: table, &arena).map { Int($0.integer) }
    }

    private static func text(of key: String, _ name: String, in table: LookupTable) -> String? {
        var arena = Arena(limitBytes: 1 << 20)
        return self.field(name, of: key, in: table, isExact: false, &arena)?.text.string
    }
}
