internal import Columns
internal import TableKit

/// The conversion of JSON values to the text that the server expects for each column.
///
/// A string is passed on for the server to parse, so it can express every value of every type.
struct JSONValueWriter {
    private let columns: [PostgresColumn]
    private let types: [SQLType]
    private let timeUnitMicroseconds: Int64
    private let isUnitAssumed: Bool
    private var scalar = TextWriter()
    private var array = TextWriter()
    private var binary = TextWriter()

    /// The first day of the year 10000, after which a number of milliseconds is probably one of microseconds.
    private static let dayLimit: Int64 = 2_932_897

    init(_ columns: [PostgresColumn], times: String?) {
        self.columns = columns
        self.types = columns.map(\.type.scalarType)
        self.timeUnitMicroseconds = times == "micros" ? 1 : 1_000
        self.isUnitAssumed = times != "micros" && times != "millis"
    }

    /// Appends a valid and padded JSON value as a value of COPY.
    mutating func write(_ value: Bytes, of column: Int, to output: inout TextWriter) throws(PostgresError) {
        guard value[0] != UInt8(ascii: "n") else { return output.append("\\N") }
        var text: Bytes?
        if self.columns[column].type.dimensions == 0 {
            text = self.text(of: value, as: self.types[column])
        } else if value[0] == UInt8(ascii: "\"") {
            text = self.text(of: value, as: .text)
        } else {
            self.array.count = 0
            if self.append(array: value, of: self.types[column]) { text = self.array.bytes }
        }
        guard let text, !self.scalar.isTooLong, !self.array.isTooLong else {
            let (name, type) = (Quoted.name(self.columns[column].name), self.columns[column].type)
            var help = type.builtin == .bytea ? "write binary data as \\x and hexadecimal digits" : ""
            if [.date, .time, .timestamp, .timestamptz].contains(type.scalarType), self.isUnitAssumed {
                help = "give the unit of numbers with :times 'micros or 'millis on the sink"
            }
            throw PostgresError(
                "the value \(value.quoted) does not fit the column \(name) of type \(type.name)",
                help: help
            )
        }
        guard output.append(copying: text) else { throw .zeroByte(in: self.columns[column].name) }
    }

    private mutating func append(array value: Bytes, of type: SQLType) -> Bool {
        guard var elements = JSONElements(value) else { return false }
        self.array.append("{")
        let start = self.array.count
        while let element = elements.next() {
            if self.array.count > start { self.array.append(",") }
            if element[0] == UInt8(ascii: "n") {
                self.array.append("NULL")
            } else if element[0] == UInt8(ascii: "["), type != .json {
                guard self.append(array: element, of: type) else { return false }
            } else {
                guard let text = self.text(of: element, as: type) else { return false }
                self.array.append(element: text)
            }
        }
        self.array.append("}")
        return true
    }

    /// Returns the text of a value, which is valid until the next call, or nil if the value has the wrong type.
    private mutating func text(of value: Bytes, as type: SQLType) -> Bytes? {
        self.scalar.count = 0
        switch (type, Unicode.Scalar(value[0])) {
        case (.json, _): return value
        case (.bytea, "\""): return self.hexadecimal(value)
        case (_, "\""):
            self.scalar.append(unescaping: value)
            let text = self.scalar.bytes
            let isWord = type.isInteger && !(0..<text.count).allSatisfy { text[$0] <= UInt8(ascii: "9") }
            return isWord ? nil : text
        case (.text, _), (.boolean, "t"), (.boolean, "f"): return value
        case (_, "{"), (_, "["), (_, "t"), (_, "f"): return nil
        case (.decimal, _), (.double, _): return value
        case (.integer, _), (.bigint, _): return JSONLeaf.exact(value, as: .bigint)
        case (.date, _), (.time, _), (.timestamp, _), (.timestamptz, _), (.interval, _):
            return self.microseconds(value).flatMap { self.time($0, as: type) }
        default: return nil
        }
    }

    private mutating func hexadecimal(_ string: Bytes) -> Bytes? {
        self.binary.count = 0
        self.binary.append(unescaping: string)
        let bytes = self.binary.bytes
        if bytes.count >= 2, bytes[0..<2].equals(Bytes("\\x")) { return bytes }
        self.scalar.append("\\x")
        self.scalar.append(hex: bytes)
        return self.scalar.bytes
    }

    private func microseconds(_ value: Bytes) -> Int64? {
        guard let number = JSONLeaf.exact(value, as: .bigint) else {
            return self.timeUnitMicroseconds == 1 ? nil : Double(value.string).flatMap(RecordTime.microseconds)
        }
        var cursor = TextCursor(number)
        let unit = cursor.takeSign() ? -self.timeUnitMicroseconds : self.timeUnitMicroseconds
        guard let count = cursor.takeNumber(limit: 18), cursor.isAtEnd,
            case (let microseconds, false) = count.multipliedReportingOverflow(by: unit)
        else { return nil }
        return microseconds
    }

    private mutating func time(_ microseconds: Int64, as type: SQLType) -> Bytes? {
        var (days, time) = microseconds.quotientAndRemainder(dividingBy: Interval.dayMicroseconds)
        if time < 0 { (days, time) = (days - 1, time + Interval.dayMicroseconds) }
        if type == .time || type == .interval {
            guard type == .interval || (0...Interval.dayMicroseconds).contains(microseconds) else { return nil }
            if microseconds < 0 { self.scalar.append("-") }
            self.scalar.append(time: microseconds.magnitude)
        } else {
            guard days < Self.dayLimit || !self.isUnitAssumed else { return nil }
            // The session's time zone is UTC.
            self.scalar.append(days: days, time: type == .date ? nil : time)
        }
        return self.scalar.bytes
    }
}
