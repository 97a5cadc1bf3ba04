internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The record decoder of one split.
///
/// The decoder is stored behind a pointer to avoid the exclusivity check on class properties, which costs as much as
/// decoding a field.
@safe
final class SplitDecoder {
    private let memory: UnsafeMutablePointer<RecordDecoder>

    /// The offset at which reading resumes.
    ///
    /// Records that start before it have already been read.
    var firstOffset: Int64 = 0

    init(_ step: DecodeStep, place: SplitPlace? = nil, warnings: DataWarnings? = nil) {
        unsafe self.memory = .allocate(capacity: 1)
        unsafe self.memory.initialize(to: RecordDecoder(step, cutsValues: false, warnings: warnings))
        unsafe self.memory.pointee.setPlace(place)
    }

    deinit {
        unsafe self.memory.deinitialize(count: 1)
        unsafe self.memory.deallocate()
    }

    // These properties are read in place, because access through ``decoder`` would copy the whole decoder first.

    @inline(__always) var hasFields: Bool { unsafe self.memory.pointee.hasFields }
    @inline(__always) var record: Value { unsafe self.memory.pointee.record }
    @inline(__always) var key: Value { unsafe self.memory.pointee.key }
    @inline(__always) var place: RecordPlace { unsafe self.memory.pointee.place }
    @inline(__always) var rawBytes: Bytes { unsafe self.memory.pointee.rawBytes }
    @inline(__always) var recordOffset: Int64 { unsafe self.memory.pointee.recordOffset }
    var nextLineOffset: Int64 { unsafe self.memory.pointee.nextLineOffset }
    @inline(__always) var fieldStart: UnsafeMutablePointer<Value> { unsafe self.memory.pointee.fieldValues }

    /// Advances to the next record if it has the same layout as the previous one.
    ///
    /// See ``RecordDecoder/nextKnown(in:)``.
    @inline(__always)
    func nextKnown(in arena: inout Arena) -> Bool { unsafe self.memory.pointee.nextKnown(in: &arena) }

    /// The rest of the block, or nil unless its next line is a record that has no fields from its path.
    @inline(__always) var plainLines: Bytes? {
        let memory = unsafe self.memory
        guard unsafe memory.pointee.position < memory.pointee.count, unsafe memory.pointee.seenLine == nil,
            unsafe !memory.pointee.hasPlaceFields
        else { return nil }
        return unsafe memory.pointee.rest
    }

    @inline(__always)
    func skipLine(length: Int) { unsafe self.memory.pointee.takeLine(length) }

    @inline(__always)
    func field(_ index: Int) -> Value { unsafe self.fieldStart[index] }

    var decoder: RecordDecoder {
        @inline(__always) _read { yield unsafe self.memory.pointee }
        @inline(__always) _modify { yield unsafe &self.memory.pointee }
    }
}

/// An error that occurred while determining a record's event time.
enum RecordTimeError: Error {
    case missing
    case wrongType(String)
    case outOfRange(Int64)
    /// The time is a float that cannot be interpreted as milliseconds, such as a fractional number of seconds.
    case fraction(Double)
    /// The time is a string that holds a number, which `parse-time` does not accept.
    case numericText(whole: Int64, isInteger: Bool)

    /// Returns the error for a time that is not a number.
    @inline(never)
    static func unusable(_ value: Value) -> RecordTimeError {
        guard value.isText, value.tag.typeName == TypeName.string else { return .wrongType(value.tag.typeName) }
        let text = value.text.string
        guard let number = Double(text), let whole = Int64(exactly: number.rounded(.down)) else {
            return .wrongType(TypeName.string)
        }
        return .numericText(whole: whole, isInteger: Int64(text) != nil)
    }

    /// Returns the time if it is in the supported range, and throws otherwise.
    static func check(_ time: Int64) throws(RecordTimeError) -> Int64 {
        guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(time) else { throw .outOfRange(time) }
        return time
    }

    /// Converts a float to a time, dropping fractions of a millisecond.
    ///
    /// A fractional time that appears to be in another unit is rejected, because dropping its fraction would lose data.
    static func check(_ time: Double) throws(RecordTimeError) -> Int64 {
        guard let whole = Int64(exactly: time.rounded(.down)) else { throw .fraction(time) }
        guard time == time.rounded(.down) || TimeUnit(seemingOf: whole) == nil else { throw .fraction(time) }
        return try self.check(whole)
    }

    /// Describes the error, and suggests a correction of the program's `:time` function if it has one.
    func reason(for function: (parameter: String, body: String)?) -> String {
        func advice(_ introduction: String, _ convert: (String) -> String) -> String {
            function.map { "; \(introduction) :time (lambda (\($0.parameter)) \(convert($0.body)))" } ?? ""
        }
        switch self {
        case .missing: return "the source provides no timestamp for the record: set :time to specify its event time"
        case .wrongType(let found):
            let problem = ":time returned \(found), but must return an integer number of milliseconds since 1970"
            guard found == TypeName.string else { return problem }
            return problem + advice("use parse-time to convert a string:") { "(parse-time \($0))" }
        case .numericText(let whole, let isInteger):
            let conversion = advice("convert the string to a number:") { body in
                let number = isInteger ? "(parse-int \(body))" : "(parse-float \(body))"
                guard let unit = TimeUnit(seemingOf: whole) else { return number }
                return unit.milliseconds(of: isInteger || unit == .seconds ? number : "(round \(number))")
            }
            return Self.wrongType(TypeName.string).reason(for: nil) + conversion
        case .fraction(let time):
            let problem = "invalid event time \(time): expected milliseconds since 1970"
            guard let whole = Int64(exactly: time.rounded(.down)), TimeUnit(seemingOf: whole) == .seconds else {
                return problem
            }
            return "\(problem), but the value appears to be in seconds" + advice("use") { "(round (* 1000 \($0)))" }
        case .outOfRange(let time):
            let problem = "invalid event time \(time): expected milliseconds since 1970"
            guard let unit = TimeUnit(seemingOf: time) else { return problem }
            return "\(problem), but the value appears to be in \(unit.name)"
                + advice("use") { unit.milliseconds(of: $0) }
        }
    }
}
