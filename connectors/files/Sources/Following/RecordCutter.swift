internal import ConnectorKit
private import Glibc

/// The rule for finding record boundaries in an unbounded byte stream.
enum RecordEnds: Hashable, Sendable {
    case lines
    /// One value per line, ignoring blank lines.
    ///
    /// A closed object or array is complete even without a newline.
    case json
    /// One record per line, except that newlines within quotes do not end a record.
    ///
    /// With a header, the first line names the fields.
    case csv(hasHeader: Bool, separator: UInt8 = UInt8(ascii: ","), hasQuotes: Bool = true)
}

/// A buffer that splits incoming bytes into complete records and delivers them as zero-copy messages.
///
/// ## Order of calls
///
/// Call `startBlock`, then `begin` for each input. Read into the buffer from `space`, call `add`, and call `cut` until
/// it produces nothing. The messages from `cut` are valid until the next `startBlock`.
@safe
final class RecordCutter {
    /// The number of bytes to read at a time, and the maximum size of a record.
    private static let blockBytes = 256 << 10
    private static let recordLimit = 16 << 20

    /// The maximum buffer size, which is just large enough to detect that a record exceeds the size limit.
    private static let capacityLimit = RecordCutter.recordLimit + 1 + RecordCutter.keptBytes

    static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// The size limits for detecting a title line above a CSV header, and for quoting that line in an error message.
    private static let headBytes = 4 << 10
    private static let titleLines = 10
    private static let titleBytes = 60

    let ends: RecordEnds
    private var memory: UnsafeMutableRawBufferPointer
    private var capacity = RecordCutter.blockBytes

    /// The range of buffered bytes that have not been delivered yet.
    ///
    /// `searched` is the index up to which they have been scanned.
    private var pending = 0..<0
    private var searched = 0
    private var isQuoted = false

    /// The index in `memory` at which the current input's bytes start.
    private var resourceStart = 0

    /// Whether delivered messages point into `memory`, which therefore must not move.
    private var isHeld = false

    /// Whether the current block is full, so that the next record must wait for a new block.
    private(set) var isFull = false

    /// The input offset of the first pending byte.
    private(set) var position: Int64 = 0

    /// The part of the input to skip at the current position.
    private var skip = ReadCursor.Skip.nothing

    /// The index of the first hole (long run of zero bytes) in the pending bytes.
    ///
    /// `isInHole` indicates whether the pending bytes start inside a hole.
    private var holeStart: Int?
    private var isInHole = false

    /// The position at which reading would resume after the records delivered so far.
    var cursor: ReadCursor { ReadCursor(offset: self.position, skip: self.skip) }

    /// The header line with its newline.
    ///
    /// It is prepended to each record, because each message is parsed on its own.
    private var header: [UInt8] = []
    private var needsHeader = false
    private var joined: UnsafeMutableRawBufferPointer
    private var joinedCapacity = 0
    private var joinedCount = 0

    init(_ ends: RecordEnds) {
        self.ends = ends
        unsafe self.memory = .allocate(byteCount: Self.blockBytes, alignment: 64)
        unsafe self.joined = .allocate(byteCount: self.joinedCapacity, alignment: 64)
    }

    deinit {
        unsafe self.memory.deallocate()
        unsafe self.joined.deallocate()
    }

    private var hasHeader: Bool { if case .csv(true, _, _) = self.ends { true } else { false } }

    /// Whether the CSV header must be supplied when reading starts in the middle of the input.
    var wantsHeader: Bool { self.hasHeader }

    /// The minimum free buffer space required for another read while delivered messages still occupy the buffer.
    private static let minimumFreeBytes = 16 << 10

    /// The number of already consumed bytes that are retained in the buffer for ``anchor(before:in:)``.
    private static let keptBytes = ByteDigest.anchorLimit

    /// Starts a block, which invalidates the messages delivered so far.
    func startBlock() {
        self.isHeld = false
        self.isFull = false
        self.joinedCount = 0
    }

    /// Whether more input can be read into the current block.
    var hasCapacity: Bool {
        !self.isFull && (!self.isHeld || self.capacity - self.pending.upperBound >= Self.minimumFreeBytes)
    }

    /// A mapping from input offsets to buffer indices.
    ///
    /// It has the same lifetime as the messages that were delivered before it was created.
    struct Window {
        fileprivate let index: Int
        fileprivate let offset: Int64
    }

    var window: Window {
        Window(index: self.resourceStart, offset: self.position - Int64(self.pending.lowerBound - self.resourceStart))
    }

    /// Returns the digest of the bytes that precede `offset`.
    ///
    /// The offset must not be beyond the records delivered so far.
    func anchor(before offset: Int64, in window: Window) -> ByteDigest {
        let end = window.index + Int(offset - window.offset)
        let start = max(window.index, end - Self.keptBytes)
        return unsafe ByteDigest(of: self.memory[start..<end], at: offset - Int64(end - start))
    }

    /// Starts or resumes reading a resource.
    ///
    /// - Parameters:
    ///   - cursor: The offset of the next byte that is added, and the input to skip there.
    ///   - preceding: The bytes before that offset, up to the length of an anchor.
    ///   - header: The header line, if reading starts after it.
    func begin(at cursor: ReadCursor, preceding: [UInt8] = [], header: [UInt8] = []) {
        self.resourceStart = self.isHeld ? self.pending.upperBound : 0
        unsafe UnsafeMutableRawBufferPointer(rebasing: self.memory[self.resourceStart...]).copyBytes(from: preceding)
        let start = self.resourceStart + preceding.count
        self.pending = start..<start
        self.searched = start
        self.isQuoted = false
        (self.position, self.skip) = (cursor.offset, cursor.skip)
        (self.holeStart, self.isInHole) = (nil, false)
        self.header = header
        self.needsHeader = self.hasHeader && header.isEmpty
    }

    /// Returns the buffer space for the next read.
    ///
    /// Throws if a CSV header or a quoted field is not terminated within the record size limit.
    func space(of resource: String) throws(ConnectorError) -> UnsafeMutableRawBufferPointer {
        guard !self.isHeld else {
            return unsafe UnsafeMutableRawBufferPointer(rebasing: self.memory[self.pending.upperBound...])
        }
        let margin = min(Self.keptBytes, self.pending.lowerBound - self.resourceStart)
        let start = self.pending.lowerBound - margin
        let kept = self.pending.count + margin
        guard self.pending.count <= Self.recordLimit else {
            let message =
                "cannot read '\(resource)': the record at byte \(self.position) is longer than \(Self.recordLimit) "
                + "bytes; check for an unclosed quote"
            throw ConnectorError(.user, retry: .never, message)
        }
        if kept == self.capacity {
            self.capacity = min(kept * 2, Self.capacityLimit)
            let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: self.capacity, alignment: 64)
            unsafe larger.copyMemory(from: UnsafeRawBufferPointer(self.memory))
            unsafe self.memory.deallocate()
            unsafe self.memory = larger
        } else if start > 0, let base = unsafe self.memory.baseAddress {
            unsafe memmove(base, base + start, kept)
            self.searched = max(self.searched - start, margin)
            self.holeStart = self.holeStart.map { $0 - start }
            self.resourceStart = 0
            self.pending = margin..<kept
        }
        return unsafe UnsafeMutableRawBufferPointer(rebasing: self.memory[kept...])
    }

    /// Accepts `count` bytes that were read into the buffer.
    func add(_ count: Int) {
        // The previously read bytes may end with the start of a hole (a long run of zeros).
        let unsearched = self.pending.upperBound - ZeroHole.minimum
        self.pending = self.pending.lowerBound..<self.pending.upperBound + count
        self.skipMark()
        if self.holeStart == nil { self.findHole(from: max(unsearched, self.pending.lowerBound)) }
    }

    private func findHole(from start: Int) {
        guard let base = unsafe self.memory.baseAddress else { return }
        self.holeStart = unsafe ZeroHole.first(in: base, from: start, to: self.pending.upperBound)
    }

    /// Skips the run of zero bytes at the current position.
    private func skipHole() {
        guard let base = unsafe self.memory.baseAddress else { return }
        self.take(through: unsafe ZeroHole.end(in: base, from: self.pending.lowerBound, to: self.pending.upperBound))
        (self.isInHole, self.isQuoted) = (self.pending.isEmpty, false)
        if self.skip == .restOfLine { self.skip = .nothing }
        self.findHole(from: self.pending.lowerBound)
    }

    /// Throws if the first JSON value spans several lines, as pretty-printed JSON does.
    func checkIsLineDelimited(_ resource: String) throws(ConnectorError) {
        try self.checkStartsWithHeader(resource)
        try self.checkLineEndings(resource)
        guard self.ends == .json, self.position <= 3,
            let start = self.firstNonWhitespace(from: self.pending.lowerBound),
            unsafe [UInt8(ascii: "["), UInt8(ascii: "{")].contains(self.memory[start]),
            let next = self.firstNonWhitespace(from: start + 1),
            unsafe self.memory[start..<next].contains(UInt8(ascii: "\n"))
        else { return }
        let message =
            "cannot read '\(resource)' incrementally: its values span several lines; put each value on its own line, "
            + "for example with `jq -c .`, or with `jq -c '.[]'` if they are the elements of an array"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Checks that the records do not end in carriage returns alone, which would make them one unterminated line.
    private func checkLineEndings(_ resource: String) throws(ConnectorError) {
        guard self.ends != .lines, self.position <= 3 else { return }
        let head: [UInt8] = unsafe Array(self.memory[self.pending].prefix(Self.headBytes))
        guard !head.contains(UInt8(ascii: "\n")), head.dropLast().contains(UInt8(ascii: "\r")) else { return }
        let message: String =
            "cannot read '\(resource)' incrementally: its lines end in carriage returns; convert them, for example with "
            + "tr '\\r' '\\n', or read it as a file that is not followed"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Checks that a CSV file has no title above its header, which would be mistaken for the column names.
    private func checkStartsWithHeader(_ resource: String) throws(ConnectorError) {
        guard self.needsHeader, self.position <= 3, case .csv(_, let separator, _) = self.ends else { return }
        let head = unsafe Array(self.memory[self.pending].prefix(Self.headBytes))
        let lines = head.split(separator: UInt8(ascii: "\n"), maxSplits: Self.titleLines)
            .filter { line in line.contains { $0 > UInt8(ascii: " ") } }
        guard let first = lines.first else { return }
        let table = lines.dropFirst().drop { !$0.contains(separator) }
        let isTitle = !first.contains(separator) && table.count > 1 && table.allSatisfy { $0.contains(separator) }
        // A single column may contain separators inside quotes.
        guard isTitle && !head.contains(UInt8(ascii: "\"")) || first.starts(with: Array("sep=".utf8)) else { return }
        let text = String(decoding: first.prefix(Self.titleBytes), as: UTF8.self)
        let line: String = text.filter { !$0.isNewline }
        let hasOther: Bool = isTitle && ";\t|".utf8.contains { other in lines.allSatisfy { $0.contains(other) } }
        let problem: String =
            hasOther
            ? "its header '\(line)' has another separator than the source; set :separator (delim in SQL)"
            : "the line '\(line)' precedes the column names; a followed CSV file must start with its header, so remove "
                + "the lines above it"
        let message: String = "cannot follow '\(resource)': \(problem)"
        throw ConnectorError(.user, retry: .never, message)
    }

    /// Returns the index of the first byte that is not whitespace, or nil if there is none yet.
    private func firstNonWhitespace(from start: Int) -> Int? {
        (start..<max(start, self.pending.upperBound)).first { unsafe self.memory[$0] > UInt8(ascii: " ") }
    }

    /// Skips a byte order mark at the start of the input.
    private func skipMark() {
        let mark = Self.byteOrderMark
        guard self.position == 0, self.pending.count >= mark.count,
            unsafe self.memory[self.pending.lowerBound..<self.pending.lowerBound + mark.count].elementsEqual(mark)
        else { return }
        self.take(through: self.pending.lowerBound + mark.count)
    }

    private func take(through end: Int) {
        self.position += Int64(end - self.pending.lowerBound)
        self.pending = end..<self.pending.upperBound
        self.searched = max(self.searched, end)
    }

    /// Whether an incomplete record is pending.
    var hasRest: Bool { !self.pending.isEmpty }

    /// Delivers complete records until the output block or the internal buffer is full.
    ///
    /// `isAtEnd` means that no more input is currently available. `isLast` means that none will ever arrive, so the
    /// remaining bytes form a record.
    func cut(into block: MessageBlock, split: Int, isAtEnd: Bool, isLast: Bool = false) {
        while !block.isFull {
            if self.isInHole || self.holeStart == self.pending.lowerBound { self.skipHole() }
            let start = self.pending.lowerBound
            let rest = isLast && self.hasRest ? self.pending.upperBound : nil
            // A hole (a long run of zeros) terminates the current line.
            guard let end = self.end(isAtEnd: isAtEnd) ?? self.holeStart ?? rest else {
                return self.cutOversizedLine(into: block, split: split)
            }
            var last = end
            if last > start, unsafe self.memory[last - 1] == UInt8(ascii: "\n") { last -= 1 }
            if last > start, unsafe self.memory[last - 1] == UInt8(ascii: "\r") { last -= 1 }
            if self.skip != .nothing {
                self.skip = .nothing
            } else if self.needsHeader {
                self.header = unsafe Array(self.memory[start..<last]) + [UInt8(ascii: "\n")]
                self.needsHeader = start == last
            } else if self.ends == .json ? !self.isBlank(start..<last) : start < last || !self.hasHeader {
                guard let value = unsafe self.value(start..<last) else {
                    self.searched = start
                    self.isFull = true
                    return
                }
                let message = unsafe StreamMessage(
                    value: value,
                    key: nil,
                    timestamp: nil,
                    position: self.position,
                    split: split
                )
                block.append(message)
                self.isHeld = true
            }
            self.take(through: end)
        }
    }

    /// Delivers the beginning of a line that exceeds the limit, and discards the rest of it as it arrives.
    private func cutOversizedLine(into block: MessageBlock, split: Int) {
        if self.skip != .restOfLine {
            // An unclosed quote may span any number of records, so in that case `space` throws instead.
            guard self.pending.count > Self.recordLimit, !self.needsHeader, self.endOfLine(from: 0) == nil else {
                return
            }
            if self.skip == .nothing {
                let excerpt = unsafe self.memory[self.pending].prefix(SourceBlock.oversizedExcerptBytes)
                var message = unsafe StreamMessage(
                    value: UnsafeRawBufferPointer(rebasing: excerpt),
                    key: nil,
                    timestamp: nil,
                    position: self.position,
                    split: split
                )
                message.exceededLimit = Int32(Self.recordLimit)
                block.append(message)
                self.isHeld = true
            }
            (self.skip, self.isQuoted) = (.restOfLine, false)
        }
        self.take(through: self.pending.upperBound)
    }

    /// Returns the bytes to deliver for a record, or nil if they do not fit after the earlier records.
    private func value(_ range: Range<Int>) -> UnsafeRawBufferPointer? {
        guard self.hasHeader else { return unsafe UnsafeRawBufferPointer(rebasing: self.memory[range]) }
        let count = self.header.count + range.count
        if self.joinedCount + count > self.joinedCapacity {
            guard self.joinedCount == 0 else { return nil }
            unsafe self.joined.deallocate()
            self.joinedCapacity = max(2 * Self.blockBytes, count)
            unsafe self.joined = .allocate(byteCount: self.joinedCapacity, alignment: 64)
        }
        let place = unsafe UnsafeMutableRawBufferPointer(
            rebasing: self.joined[self.joinedCount..<self.joinedCount + count]
        )
        unsafe place.copyBytes(from: self.header)
        unsafe UnsafeMutableRawBufferPointer(rebasing: place[self.header.count...]).copyBytes(from: self.memory[range])
        self.joinedCount += count
        return UnsafeRawBufferPointer(place)
    }

    private func isBlank(_ range: Range<Int>) -> Bool {
        unsafe self.memory[range].allSatisfy { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
    }

    // MARK: Record boundaries

    /// Returns the index after the first pending record, or nil if no record is complete.
    private func end(isAtEnd: Bool) -> Int? {
        let isQuoting = self.ends.isQuoting && self.skip != .restOfLine
        if let end = isQuoting ? self.endOutsideQuotes() : self.endOfLine(from: self.searched) { return end }
        guard self.ends == .json, isAtEnd, self.holeStart == nil, self.skip != .restOfLine,
            unsafe JSONEnd.isWhole(UnsafeRawBufferPointer(rebasing: self.memory[self.pending]))
        else { return nil }
        return self.pending.upperBound
    }

    private func endOfLine(from start: Int) -> Int? {
        let limit = self.holeStart ?? self.pending.upperBound
        let end = unsafe Newline.first(
            in: UnsafeRawPointer(self.memory.baseAddress),
            from: max(start, self.pending.lowerBound),
            to: limit
        )
        self.searched = end.map { $0 + 1 } ?? limit
        return end.map { $0 + 1 }
    }

    private func endOutsideQuotes() -> Int? {
        var index = max(self.searched, self.pending.lowerBound)
        defer { self.searched = index }
        let limit = self.holeStart ?? self.pending.upperBound
        while index < limit {
            let byte = unsafe self.memory[index]
            index += 1
            if byte == UInt8(ascii: "\"") { self.isQuoted = !self.isQuoted && self.opensField(at: index - 1) }
            if byte == UInt8(ascii: "\n"), !self.isQuoted { return index }
        }
        return nil
    }

    /// Returns whether a quote opens a field or is the second half of an escaped quote.
    ///
    /// Inside an unquoted field, a quote is an ordinary character.
    private func opensField(at quote: Int) -> Bool {
        guard case .csv(_, let separator, _) = self.ends else { return false }
        let before = unsafe self.memory[self.pending.lowerBound..<quote]
        let last = unsafe before.last { $0 != UInt8(ascii: " ") || $0 == separator }
        return last == nil || last == separator || (unsafe before.last) == UInt8(ascii: "\"")
    }
}

extension RecordEnds {
    fileprivate var isQuoting: Bool { if case .csv(_, _, true) = self { true } else { false } }
}

/// A check that distinguishes a complete JSON value from a truncated one.
enum JSONEnd {
    /// Returns whether the bytes form a closed JSON object or array, so that the value cannot continue.
    static func isWhole(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let last = unsafe bytes.last(where: { $0 > UInt8(ascii: " ") }),
            last == UInt8(ascii: "}") || last == UInt8(ascii: "]")
        else { return false }
        var (depth, isText, isEscaped, isClosed) = (0, false, false, false)
        for index in 0..<bytes.count {
            let byte = unsafe bytes[index]
            if isText {
                if isEscaped {
                    isEscaped = false
                } else if byte == UInt8(ascii: "\\") {
                    isEscaped = true
                } else if byte == UInt8(ascii: "\"") {
                    isText = false
                }
                continue
            }
            switch byte {
            case UInt8(ascii: "\""): isText = true
            case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                depth -= 1
                isClosed = depth == 0
            default: continue
            }
            if depth < 0 { return false }
        }
        return isClosed && depth == 0 && !isText
    }
}
