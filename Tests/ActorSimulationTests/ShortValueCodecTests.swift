import CoreTypes
import Testing

@testable import Engine

/// Tests the fast codec for messages and states against the general one.
@Suite struct ShortValueCodecTests {
    private static func value(depth: Int, _ random: inout SplitMix64, in arena: inout Arena) -> Value {
        let tag = Value.Tag(rawValue: UInt8(random.next(in: 0..<(depth > 0 ? 10 : 7)))) ?? .nil
        switch tag {
        case .nil: return .nil
        case .boolean: return Value(random.chance(percent: 50))
        case .integer, .float: return Value(tag, bits: random.next())
        case .list, .map, .set:
            guard let parts = arena.makeElements(random.next(in: 0..<5) * (tag == .map ? 2 : 1)) else { return .nil }
            for index in 0..<parts.count { parts[index] = Self.value(depth: depth - 1, &random, in: &arena) }
            return Value(tag, of: parts)
        default:
            let text = (0..<random.next(in: 0..<40)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
            return text.withBytes { arena.makeText(tag, copying: $0) } ?? .nil
        }
    }

    private static func encoding(of value: Value?) -> [UInt8]? {
        var buffer = ByteBuffer()
        guard let value, (try? ValueCodec.encodeNamingFunctions(value, into: &buffer)) != nil else { return nil }
        return buffer.bytes.array
    }

    @Test func `a value is either declined or encoded and decoded as the general codec does`() throws {
        var (random, acceptedCount) = (SplitMix64(seed: 115), 0)
        for step in 0..<3_000 {
            var arena = Arena(limitBytes: 1 << 26)
            var buffer = ByteBuffer(capacity: 16)
            let value = Self.value(depth: random.next(in: 0..<11), &random, in: &arena)
            let expected = Self.encoding(of: value) ?? []

            let isAccepted = ShortValueCodec.append(value, to: &buffer)
            let decoded = expected.withBytes { Self.encoding(of: ShortValueCodec.decode($0, in: &arena)) }

            let agree = buffer.bytes.array == (isAccepted ? expected : []) && (decoded ?? expected) == expected
            try #require(agree, "step \(step)")
            if isAccepted, decoded != nil { acceptedCount += 1 }
        }
        #expect((2_000..<3_000).contains(acceptedCount))
    }

    @Test func `damaged bytes are accepted only if the general codec accepts them`() throws {
        var random = SplitMix64(seed: 116)
        for step in 0..<10_000 {
            var arena = Arena(limitBytes: 1 << 26)
            var bytes = Self.encoding(of: Self.value(depth: 3, &random, in: &arena)) ?? [0]
            bytes[random.next(in: 0..<bytes.count)] = UInt8(random.next(in: 0..<16))
            if random.chance(percent: 30) { bytes.removeLast(random.next(in: 0..<bytes.count)) }

            let decoded = bytes.withBytes { Self.encoding(of: ShortValueCodec.decode($0, in: &arena)) }

            let expected = Self.encoding(of: try? ValueCodec.decode(bytes, in: &arena))
            try #require(decoded == nil || decoded == expected, "step \(step)")
        }
    }

    @Test func `texts of every short length differ if any one byte differs`() {
        let faults = (1..<40).flatMap { count in
            let text = (0..<count).map { UInt8($0) }
            return (0...count).filter { place in
                let other = text.map { $0 == place ? 255 : $0 }
                return text.withBytes { text in other.withBytes { text.matches($0) } } != (place == count)
            }
        }

        #expect(faults.isEmpty)
    }
}
