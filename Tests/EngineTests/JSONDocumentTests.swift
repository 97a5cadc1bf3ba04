import ConnectorKit
import CoreTypes
import EngineTestKit
import JobPlan
import SeedKit
import Testing

@testable import Engine

/// Tests JSON files in the layouts that programs and users write.
@Suite struct JSONDocumentTests {
    @Test(arguments: [
        // One value per line, of any type.
        (#"{"a":1}\#n{"a":2}\#n"#, RecordUse.fields, [#"{"a":1}"#, #"{"a":2}"#]),
        ("[1,2]\n[3,4]\n", .fields, ["[1,2]", "[3,4]"]),
        ("[1,2]", .unknown, ["[1,2]"]),
        (#"[{"a":1},{"a":2}]\#n[{"a":3}]"#, .elements, [#"[{"a":1},{"a":2}]"#, #"[{"a":3}]"#]),
        (#"[{"a":1},{"a":2}]\#n[{"a":3}]"#, .unknown, [#"[{"a":1},{"a":2}]"#, #"[{"a":3}]"#]),
        (#"{"a":\#n{"a":2}\#n{"a":3}\#n"#, .fields, [#"{"a":"#, #"{"a":2}"#, #"{"a":3}"#]),
        ("{\"a\":1", .fields, ["{\"a\":1"]),
        // An array of records on one line.
        (#"[{"a":1}, {"a":[2,{}]}]"#, .fields, [#"{"a":1}"#, #"{"a":[2,{}]}"#]),
        (#"[{"a":1},{"a":2}]\#n \#n"#, .unknown, [#"{"a":1}"#, #"{"a":2}"#]),
        (#"[{"a":1},{"a":2}]\#n[{"a":3}]"#, .fields, [#"{"a":1}"#, #"{"a":2}"#, #"{"a":3}"#]),
        // Values that span several lines.
        ("[\n{\"a\":1},\n{\"a\":2}\n]\n", .elements, [#"{"a":1}"#, #"{"a":2}"#]),
        (
            "\u{FEFF}[\n  {\n    \"a\": \"]\\\",\"\n  }\n, 2, [3]]", .fields,
            [#"{     "a": "]\",""# + "   }", "2", "[3]"]
        ),
        ("{\r\n \"a\": 1\r\n}\r\n{\r\n \"a\": 2\r\n} 3", .unknown, [#"{   "a": 1  }"#, #"{   "a": 2  }"#, "3"]),
        ("", .fields, []), ("\n\n", .fields, []), ("[\n]", .fields, []),
    ])
    func `a file is read as the values that it contains`(text: String, use: RecordUse, expected: [String]) throws {
        for blockBytes in [1, 3, 7, 1_000] {
            let source = JSONDocumentSource(InMemorySource([text], blockBytes: blockBytes), use: use)
            let pipe = InMemorySource([text], blockBytes: blockBytes)

            let found = try Self.lines(of: source)
            let foundOfPipe = try Self.lines(of: JSONDocumentSource(PipedSource(pipe: pipe), use: use))

            #expect(found == expected, "in blocks of \(blockBytes)")
            #expect(foundOfPipe == expected, "a pipe in blocks of \(blockBytes)")
            #expect(pipe.calls.opened == 1, "a pipe is read once")
        }
    }

    @Test(arguments: Seeds.first(4))
    func `elements are the same for any layout and block size`(seed: UInt64) throws {
        var maker = RecordMaker(seed: seed)
        var random = SplitMix64(seed: seed)

        for round in 0..<200 {
            let records = (0..<random.next(in: 1..<6)).compactMap { _ in Self.value(maker.next()) }
            guard !records.isEmpty else { continue }
            let separator = ["\n,", ",\n\n", " ,\r\n"][random.next(in: 0..<3)]
            let texts = records.map { String(decoding: $0, as: UTF8.self) }
            let text = "[\n" + texts.joined(separator: separator) + "\n]"
            let source = JSONDocumentSource(
                InMemorySource([text], blockBytes: random.next(in: 1..<200)),
                use: .fields
            )

            let found = try Self.lines(of: source).map { Self.shown(Array($0.utf8)) }

            #expect(found == records.map { Self.shown($0) }, "seed \(seed), round \(round)")
        }
    }

    @Test func `an array without its closing bracket is reported`() throws {
        let source = JSONDocumentSource(InMemorySource(["[\n{\"a\":1},\n{\"a\":2}"]), use: .fields)

        let error = #expect(throws: ConnectorError.self) { try Self.lines(of: source) }

        #expect(error?.message.contains("array has no closing ]") == true)
    }

    @Test func `the length of a value is limited, but that of a single-line array is not`() throws {
        let record = #"{"a":"\#(String(repeating: "x", count: 100))"}"#
        let array = "[" + Array(repeating: record, count: 1_000).joined(separator: ",") + "]"

        let found = try Self.lines(of: JSONDocumentSource(InMemorySource([array]), use: .unknown), lengthLimit: 1 << 17)
        let error = #expect(throws: ConnectorError.self) {
            let long = "[\n\"" + String(repeating: "x", count: 1 << 18)
            _ = try Self.lines(of: JSONDocumentSource(InMemorySource([long]), use: .fields), lengthLimit: 1 << 17)
        }

        #expect(found.count == 1_000)
        #expect(error?.message.contains("is longer than 131072 bytes; check for a missing bracket") == true)
    }

    @Test(arguments: [
        ("(lambda (e) (emit (get e :a) 1))", RecordUse.fields), ("(lambda (e) (emit (:a e) e))", .fields),
        ("(lambda (e) (let ((x e)) (emit (get x \"a\") 1)))", .fields),
        ("(lambda (e) (match e ({:a a} (emit a 1)) (_ nil)))", .fields),
        ("(lambda (e) (for (x e) (emit (get x :a) 1)))", .elements), ("(lambda (e) (emit (first e) 1))", .elements),
        ("(lambda (e) (emit (get e 0) 1))", .elements), ("(lambda (e) (emit (name-of e) 1))", .fields),
        ("(lambda (e) (emit e 1))", .unknown), ("(lambda (e) (emit \"all\" 1))", .unknown),
    ])
    func `the way a map uses its record is inferred from its source`(map: String, expected: RecordUse) throws {
        let program = try JobProgram(
            """
            (define name-of (lambda (r) (get r :name)))
            (define-mapreduce job
              :input (distributed-files "in" :format 'json)
              :output (distributed-path "out")
              :map \(map))
            """
        )

        let found = RecordUse(WholeMap(closure: program.definition.map, takesKey: false))

        #expect(found == expected)
    }

    /// Returns the lines of a source, without surrounding white space.
    private static func lines(of source: any Source, lengthLimit: Int = 1 << 20) throws -> [String] {
        let framing = Framing.lines(lengthLimit: lengthLimit)
        let block = SourceBlock(capacity: 64)
        var lines: [String] = []
        var position: Int64? = nil
        for split in try source.enumerateSplits(framing: framing, targetBytes: .max) {
            let reader = try source.makeReader(for: split, framing: framing)
            defer { reader.close() }
            while try reader.poll(into: block) == .block {
                #expect(position == nil || position == block.position, "blocks are contiguous")
                position = block.position + Int64(block.count)
                let bytes = unsafe UnsafeRawBufferPointer(start: block.base, count: block.count)
                lines += unsafe bytes.split(separator: UInt8(ascii: "\n")).map { line in
                    unsafe Self.trimmed(String(decoding: line, as: UTF8.self))
                }
            }
        }
        return lines.filter { !$0.isEmpty }
    }

    private static func trimmed(_ line: String) -> String {
        var line = line.drop { $0 == " " }
        while line.last == " " { line.removeLast() }
        return String(line)
    }

    /// Returns the record as valid UTF-8, or nil if it is not JSON.
    private static func value(_ record: [UInt8]) -> [UInt8]? {
        var arena = Arena(limitBytes: 1 << 24)
        let repaired = Array(String(decoding: record, as: UTF8.self).utf8)
        let text = StableBytes(repaired)
        return (try? JSONReader.read(text.bytes, in: &arena)) == nil ? nil : repaired
    }

    private static func shown(_ record: [UInt8]) -> String {
        var arena = Arena(limitBytes: 1 << 24)
        let text = StableBytes(record)
        guard let value = try? JSONReader.read(text.bytes, in: &arena) else { return "no JSON" }
        var buffer = ByteBuffer()
        var shown = ValueText()
        // Formatting a JSON value cannot fail.
        try? shown.append(value, to: &buffer)
        return buffer.bytes.string
    }
}

/// A source whose only split has no known size, like a pipe.
private struct PipedSource: Source {
    let pipe: InMemorySource

    var summary: String { self.pipe.summary }

    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        [Split(id: SplitID(rawValue: 0), resource: "pipe", start: 0, end: nil, weightBytes: 0)]
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try self.pipe.makeReader(for: split, framing: framing)
    }
}
