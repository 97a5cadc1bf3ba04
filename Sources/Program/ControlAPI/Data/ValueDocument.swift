import DataCore
import Engine
import FoundationEssentials
import HTTPTypes
import WireFormat

/// Conversions between the store's binary encoding of values and the JSON of requests and responses.
enum ValueDocument {
    /// The memory limit for parsing a body, as a multiple of its size.
    ///
    /// A document with many short values needs far more memory when parsed than as text.
    private static let memoryFactor = 64
    private static let memoryBytes = 1 << 20

    /// Parses JSON and passes the value to `body`.
    ///
    /// The value is valid only during that call. `noun` describes the input in error messages, for example `the body`.
    static func read<Result>(
        _ json: [UInt8],
        _ noun: String,
        _ body: (Value, inout Arena) throws -> Result
    ) throws -> Result {
        var arena = Arena(limitBytes: self.memoryBytes + self.memoryFactor * json.count, firstBytes: 512)
        // An empty array has no base address, so parse a space instead.
        let text = json.isEmpty ? [UInt8(ascii: " ")] : json
        return try unsafe text.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { throw Problem.otherVersions }
            let value: Value
            do {
                value = try JSONReader.read(unsafe Bytes(start: start, count: buffer.count), in: &arena)
            } catch {
                throw Problem(.badRequest, "cannot read \(noun) as JSON: \(error)")
            }
            return try body(value, &arena)
        }
    }

    /// Encodes a JSON value for storage in a map or queue.
    static func encoded(json: [UInt8], _ noun: String) throws -> [UInt8] {
        let encoded = try self.read(json, noun) { value, _ in try self.encoded(value) }
        // A list of small numbers is larger when encoded than as text.
        guard encoded.count <= DataStore.valueBytesLimit else {
            throw Problem(
                .contentTooLarge,
                "cannot store \(noun): its encoded size is \(encoded.count) bytes, but the limit is "
                    + "\(DataStore.valueBytesLimit); split it into smaller values"
            )
        }
        return encoded
    }

    static func encoded(_ value: Value) throws(Problem) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 64)
        do { try ValueCodec.encode(value, into: &buffer) } catch { throw self.tooDeep }
        return buffer.bytes.array
    }

    /// Returns the canonical encoding, which is the same for two values if and only if they are equal.
    static func encodedKey(_ value: Value) throws(Problem) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 64)
        do { try ValueCodec.encodeKey(value, into: &buffer) } catch { throw self.tooDeep }
        return buffer.bytes.array
    }

    static func encodedKey(text: some Collection<UInt8>) throws -> [UInt8] {
        let bytes = Array(text)
        guard !bytes.isEmpty else { return try self.encodedKey(Value(.string, bits: 0)) }
        return try unsafe bytes.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { throw Problem.otherVersions }
            return try self.encodedKey(Value(.string, text: unsafe Bytes(start: start, count: buffer.count)))
        }
    }

    private static var tooDeep: Problem { Problem(.badRequest, "cannot store the value: it is nested too deeply") }

    /// Decodes a value and passes it to `body`.
    ///
    /// The value is valid only during that call. Returns nil if it cannot be decoded.
    static func decode<Result>(_ encoded: [UInt8], _ body: (Value, inout Arena) throws -> Result) rethrows -> Result? {
        var arena = Arena(limitBytes: self.memoryBytes + self.memoryFactor * encoded.count, firstBytes: 512)
        guard let value = try? ValueCodec.decode(encoded, in: &arena) else { return nil }
        return try body(value, &arena)
    }

    /// Returns the JSON text of an encoded value, or `null` if it cannot be decoded.
    static func json(of encoded: [UInt8]) -> String {
        self.decode(encoded) { value, _ in self.json(of: value) } ?? "null"
    }

    /// Converts an encoded value to JSON for embedding in a larger document.
    static func member(_ encoded: [UInt8]) -> JSONValue { .encoded(self.json(of: encoded)) }

    static func json(of value: Value) -> String {
        var buffer = ByteBuffer()
        var json = ValueJSON()
        json.namesFunctions = true
        guard (try? json.append(value, to: &buffer)) != nil else { return "null" }
        return buffer.bytes.string
    }
}
