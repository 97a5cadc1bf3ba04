internal import ConnectorKit
internal import FluentSyntax
internal import JobPlan

/// The decoder of one split.
///
/// Behind a pointer, since each access to a field of a class is checked, which would cost as much as a field of a record.
@safe
final class SplitDecoder {
    private let memory: UnsafeMutablePointer<RecordDecoder>

    /// Records that begin before this offset were read before.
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

    // A property of the decoder is read where it lies; through ``decoder`` it would be copied as a whole first.

    @inline(__always) var hasFields: Bool { unsafe self.memory.pointee.hasFields }
    @inline(__always) var record: Value { unsafe self.memory.pointee.record }
    @inline(__always) var key: Value { unsafe self.memory.pointee.key }
    @inline(__always) var place: RecordPlace { unsafe self.memory.pointee.place }
    @inline(__always) var rawBytes: Bytes { unsafe self.memory.pointee.rawBytes }
    @inline(__always) var recordOffset: Int64 { unsafe self.memory.pointee.recordOffset }
    var nextLineOffset: Int64 { unsafe self.memory.pointee.nextLineOffset }
    @inline(__always) var fieldStart: UnsafeMutablePointer<Value> { unsafe self.memory.pointee.fieldValues }

    /// Goes on to the next record where it is like the one before: see ``RecordDecoder/nextKnown(in:)``.
    @inline(__always)
    func nextKnown(in arena: inout Arena) -> Bool { unsafe self.memory.pointee.nextKnown(in: &arena) }

    @inline(__always)
    func field(_ index: Int) -> Value { unsafe self.fieldStart[index] }

    var decoder: RecordDecoder {
        @inline(__always) _read { yield unsafe self.memory.pointee }
        @inline(__always) _modify { yield unsafe &self.memory.pointee }
    }
}

/// Why a record has no event time.
enum RecordTimeError: Error, CustomStringConvertible {
    case missing
    case wrongType(String)
    case outOfRange(Int64)
    /// Seconds with a fraction, or whatever else has no milliseconds to show.
    case fraction(Double)

    /// - Returns: The time, if it can be one.
    static func check(_ time: Int64) throws(RecordTimeError) -> Int64 {
        guard (-SliceGrid.timeLimit...SliceGrid.timeLimit).contains(time) else { throw .outOfRange(time) }
        return time
    }

    /// What is less than a millisecond is dropped; of other units the fraction would be lost.
    static func check(_ time: Double) throws(RecordTimeError) -> Int64 {
        guard let whole = Int64(exactly: time.rounded(.down)) else { throw .fraction(time) }
        guard time == time.rounded(.down) || TimeUnit(seemingOf: whole) == nil else { throw .fraction(time) }
        return try self.check(whole)
    }

    private static let parsingExample = ":time (lambda (event) (parse-time (get event :at)))"

    private static func advice(_ unit: TimeUnit) -> String {
        "; write :time (lambda (event) \(unit.milliseconds(of: "(get event :at)")))"
    }

    var description: String {
        switch self {
        case .missing: "the source gives the record no time: say with :time where it is"
        case .wrongType(let found):
            ":time gives \(found), and must give milliseconds since 1970 as an integer"
                + (found == TypeName.string ? "; parse-time makes them of a text: \(Self.parsingExample)" : "")
        case .fraction(let time):
            "the time \(time) isn't one: milliseconds since 1970 are expected"
                + (Int64(exactly: time.rounded(.down)).flatMap { TimeUnit(seemingOf: $0) } == .seconds
                    ? ", and these seem to be seconds; write :time (lambda (event) (round (* 1000 (get event :at))))"
                    : "")
        case .outOfRange(let time):
            "the time \(time) isn't one: milliseconds since 1970 are expected"
                + (TimeUnit(seemingOf: time).map { ", and these seem to be \($0.name)\(Self.advice($0))" } ?? "")
        }
    }
}
