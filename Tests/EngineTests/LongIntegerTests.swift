import JobPlan
import Testing

@testable import Engine

/// Tests integers near 2⁶³, 2⁶⁴ and 10³⁰⁰, which floats cannot distinguish.
@Suite struct LongIntegerTests {
    /// Numbers in ascending order.
    ///
    /// The floats include 2⁶⁴ and the float nearest to 10³⁰⁰, which is slightly larger than it.
    private static let ordered: [(text: String, float: Double?)] = [
        ("-18446744073709551617", nil), ("", -0x1p64), ("-18446744073709551615", nil), ("-9223372036854775809", nil),
        ("9223372036854775807", nil), ("9223372036854775809", nil), ("18446744073709551614", nil),
        ("18446744073709551615", nil), ("", 0x1p64), ("18446744073709551617", nil),
        ("1" + String(repeating: "0", count: 300), nil), ("", 1e300), ("2" + String(repeating: "0", count: 320), nil),
        ("", .infinity),
    ]

    @Test func `numbers are compared with all their digits`() {
        var arena = Arena(limitBytes: 1 << 20)
        let values = Self.ordered.map { $0.float.map { Value($0) } ?? Self.read($0.text, in: &arena) }

        for left in values.indices {
            for right in values.indices {
                let order = Value.compareNumbers(values[left], values[right]).signum()

                #expect(order == (left - right).signum(), "\(Self.ordered[left]), \(Self.ordered[right])")
            }
        }
    }

    @Test func `a float equals the integer of the same value but is a different key`() throws {
        var arena = Arena(limitBytes: 1 << 20)
        let digits = Self.read("18446744073709551616", in: &arena)
        var key = ByteBuffer()
        var other = ByteBuffer()

        try ValueCodec.encodeKey(digits, into: &key)
        try ValueCodec.encodeKey(Value(0x1p64), into: &other)

        #expect(Value.areEqualScalars(digits, Value(0x1p64), asKeys: false))
        #expect(Value.areEqualScalars(Value(0x1p64), digits, asKeys: false))
        #expect(!Value.areEqualScalars(digits, Value(0x1p64), asKeys: true))
        #expect(key.bytes.array != other.bytes.array)
    }

    @Test func `sums and extremes keep all digits through encoding and merging`() throws {
        var arena = Arena(limitBytes: 1 << 20)
        var state = AggregateState()
        for text in ["18446744073709551614", "18446744073709551615", "7"] { state.add(Self.read(text, in: &arena)) }

        var bytes = ByteBuffer()
        state.encode(into: &bytes)
        var other = AggregateState()
        other.add(Value(Int64(-7)))
        other.merge(try AggregateState(decoding: bytes.bytes, in: &arena))

        guard case .long(let sum) = other.sum(), case .value(let largest) = other.maximumValue() else {
            Issue.record("numbers have a sum and a maximum")
            return
        }

        #expect(sum == 36_893_488_147_419_103_229)
        #expect(largest.text.string == "18446744073709551615")
    }

    @Test func `the stand-in values for a state have the same sum`() throws {
        var arena = Arena(limitBytes: 1 << 20)
        for texts in [
            ["18446744073709551615", "18446744073709551615"], ["9223372036854775808", "-9223372036854775807"],
        ] {
            var state = AggregateState()
            for text in texts { state.add(Self.read(text, in: &arena)) }
            var values = EncodedValues()
            state.appendStandIns(for: .sum, to: &values)
            var other = AggregateState()
            other.add(Value(Int64.max))
            other.add(Value(Int64.max))
            for index in 0..<values.count { other.add(Value(simple: values[index]) ?? .nil) }

            guard case .long(let sum) = other.sum() else {
                Issue.record("a sum beyond 64 bits is a long integer")
                continue
            }
            let expected = texts.compactMap { Int128($0) }.reduce(2 * Int128(Int64.max), +)
            #expect(sum == expected)
        }
    }

    @Test func `an integer is preferred to an equal float as the extreme, in either order`() {
        var arena = Arena(limitBytes: 1 << 20)
        let digits = Self.read("18446744073709551616", in: &arena)

        for values in [[digits, Value(0x1p64)], [Value(0x1p64), digits]] {
            var state = AggregateState()
            for value in values { state.add(value) }

            for result in [state.minimumValue(), state.maximumValue()] {
                guard case .value(let extreme) = result else {
                    Issue.record("numbers have extremes")
                    continue
                }
                #expect(extreme.has(.longInteger))
            }
        }
    }

    private static func read(_ text: String, in arena: inout Arena) -> Value {
        let digits = arena.makeText(.string, utf8: text) ?? .nil
        return JSONNumber.value(of: digits.text, isWhole: true)
    }
}
