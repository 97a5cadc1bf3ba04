internal import Columns

/// The function `width_bucket`, which assigns numbers to the buckets of a histogram.
enum BucketFunctions {
    static let all: [ScalarFunction] = [
        ScalarFunction(
            "width_bucket",
            [.decimal, .decimal, .decimal, .bigint],
            .integer,
            [.fallible],
            .int64(Self.exact)
        ),
        ScalarFunction(
            "width_bucket",
            [.double, .double, .double, .bigint],
            .integer,
            [.fallible],
            .int64(Self.approximate)
        ),
    ]

    private static func exact(_ row: Row) -> Int64? {
        let types = row.call.types
        let scale = max(types[0].scale, types[1].scale, types[2].scale)
        func scaled(_ argument: Int) -> Int128? {
            var value = row.exact(argument)
            for _ in types[argument].scale..<scale {
                guard value.magnitude < Int128.max / 10 else { return nil }
                value *= 10
            }
            return value
        }
        guard let value = scaled(0), let low = scaled(1), let high = scaled(2) else {
            return row.fail("the arguments have too many digits; cast them to DOUBLE", code: "overflow")
        }
        return self.bucket(row, value, low, high) { value, low, high, count in
            let (offset, width) = (UInt128(truncatingIfNeeded: value &- low), UInt128(truncatingIfNeeded: high &- low))
            return Int64(width.dividingFullWidth(offset.multipliedFullWidth(by: UInt128(count))).quotient)
        }
    }

    private static func approximate(_ row: Row) -> Int64? {
        guard !row.double(0).isNaN, row.double(1).isFinite, row.double(2).isFinite else {
            return row.fail("the value must be a number, and the bounds must be finite")
        }
        return self.bucket(row, row.double(0), row.double(1), row.double(2)) { value, low, high, count in
            // Multiplying before dividing keeps a value on a boundary exact, and scaling down prevents an overflow.
            let unit = (Double(count) * (high - low)).isFinite ? 1 : 0x1p-40
            return min(Int64(Double(count) * (value * unit - low * unit) / (high * unit - low * unit)), count - 1)
        }
    }

    /// Returns a value's bucket, calling `index` for the zero-based result if the value is between ascending bounds.
    private static func bucket<Number: SignedNumeric & Comparable>(
        _ row: Row,
        _ value: Number,
        _ first: Number,
        _ last: Number,
        index: (_ value: Number, _ low: Number, _ high: Number, _ count: Int64) -> Int64
    ) -> Int64? {
        let count = row.int64(3)
        guard count > 0, count < Int32.max else { return row.fail("the count must be from 1 to \(Int32.max - 1)") }
        guard first != last else { return row.fail("the bounds must be different") }
        let (value, low, high) = first < last ? (value, first, last) : (-value, -first, -last)
        return value < low ? 0 : value >= high ? count + 1 : index(value, low, high, count) + 1
    }
}
