internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import TableKit

/// The records of a log for FluentAI batch jobs.
extension DecodedLog {
    func enumerateSplits(framing: Framing, targetBytes: Int64) throws(ConnectorError) -> [Split] {
        try self.enumerateSplits(framing: framing, targetBytes: targetBytes) { _ in }
    }

    func enumerateSplits(
        framing: Framing,
        targetBytes: Int64,
        noting note: (String) -> Void
    ) throws(ConnectorError) -> [Split] {
        LogRange.splits(of: try self.ranges(isWhole: false, noting: note))
    }

    func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        try LogRecords(self, split, framing: framing)
    }
}

/// A reader that delivers each message as a block of one line, whose position is the offset of the message.
private final class LogRecords: SourceReader {
    private var cursor: LogCursor?
    private let isText: Bool
    private let isCSV: Bool
    private let quoting: CSVQuoting?
    private let summary: String
    private var losses: LossWarnings

    /// Whether the CSV reader still expects the start of the resource, from which it takes no records.
    private var needsHead: Bool
    private var next = 0
    private var hasSkippedTombstone = false
    private var line = TextWriter()

    init(_ source: DecodedLog, _ split: Split, framing: Framing) throws(ConnectorError) {
        // The only split of a CSV resource loses its end, but its weight still gives its length.
        let end = split.end ?? split.start + split.weightBytes / LogRange.messageBytes
        self.cursor = try LogCursor(source, [LogRange(split.resource, split.start..<end)])
        (self.quoting, self.summary, self.losses) = (source.quoting, source.summary, source.losses)
        self.isText = source.scan.isText
        self.isCSV = framing == .stream
        self.needsHead = framing == .stream && split.start > 0
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.reset()
        while let cursor = self.cursor {
            guard self.next < cursor.block.count else {
                self.next = 0
                if try !cursor.advance() { self.close() }
                continue
            }
            let message = cursor.block[self.next]
            guard let value = unsafe message.value else {
                if !exchange(&self.hasSkippedTombstone, with: true) { self.reportTombstones() }
                self.next += 1
                continue
            }
            if self.losses.dropsKeys, unsafe message.key != nil { self.reportKeys() }
            if self.isCSV, unsafe self.quoting?.endsInQuotes(Bytes(value)) == true {
                let problem = "cannot read \(cursor.place(of: self.next)): a quoted field is not closed"
                let advice = "set :quote false, or skip such messages with a stream or with SQL"
                throw ConnectorError(.user, retry: .never, "\(problem); \(advice)")
            }
            block.grow(to: value.count + 1, preserving: 0)
            unsafe UnsafeMutableRawBufferPointer(start: block.base, count: value.count).copyMemory(from: value)
            (block.count, block.consumedBytes) = (value.count, LogRange.messageBytes)
            block.position = self.needsHead ? 0 : message.position
            self.next += exchange(&self.needsHead, with: false) ? 0 : 1
            if message.exceededLimit == 0 {
                self.makeLine(block)
            } else {
                block.exceededLimit = Int(message.exceededLimit)
            }
            return .block
        }
        return .end
    }

    private func reportTombstones() {
        self.losses.report(
            "the job skips the tombstones (messages without a value) of \(self.summary), so results may keep "
                + "deleted keys; to apply deletions, read the topic as a SQL table with a PRIMARY KEY"
        )
    }

    private func reportKeys() {
        self.losses.dropsKeys = false
        self.losses.report(
            "a batch job does not copy the message keys of \(self.summary), so only records with the field :key are "
                + "written with a key; \(MessageRecords.keyAdvice); otherwise give the sink :keep-key false"
        )
    }

    private func makeLine(_ block: SourceBlock) {
        if self.isText {
            self.line.count = 0
            self.line.append(jsonString: unsafe Bytes(block.base, count: block.count))
            block.grow(to: self.line.count + 1, preserving: 0)
            unsafe block.base.copyMemory(from: self.line.bytes.base, byteCount: self.line.count)
            block.count = self.line.count
        }
        let (bytes, newline) = (unsafe Cells<UInt8>(block.base, count: block.count + 1), UInt8(ascii: "\n"))
        // JSON allows a carriage return wherever it allows a newline.
        for index in 0..<(self.isCSV ? 0 : block.count) {
            bytes[index] = bytes[index] == newline ? UInt8(ascii: "\r") : bytes[index]
        }
        guard block.count == 0 || bytes[block.count - 1] != newline else { return }
        bytes[block.count] = newline
        block.count += 1
    }

    func close() { self.cursor = nil }
}

/// A check for CSV messages whose last field would continue into the next message.
struct CSVQuoting {
    private let separators: [UInt8]
    private let escape: UInt8?
    private let comment: UInt8?

    /// Returns nil if quotes are ordinary characters.
    init?(_ call: ConnectorSettings) {
        guard call.boolean("quote") != false else { return nil }
        // Without the option, the CSV reader may detect any of these separators.
        self.separators = Array(((call.text("separator") ?? ",;|\t") + "\n").utf8)
        (self.escape, self.comment) = (call.text("escape")?.utf8.first, call.text("comment")?.utf8.first)
    }

    func endsInQuotes(_ message: Bytes) -> Bool {
        guard message.count > 0, message[0] != self.comment else { return false }
        var (isQuoted, mayOpen, index) = (false, true, 0)
        while index < message.count {
            let byte = message[index]
            if byte == UInt8(ascii: "\"") {
                // A doubled quote closes the field and opens it again.
                if mayOpen { isQuoted.toggle() }
            } else if isQuoted {
                if byte == self.escape { index += 1 }
            } else {
                mayOpen = self.separators.contains(byte) || mayOpen && byte == UInt8(ascii: " ")
            }
            index += 1
        }
        return isQuoted
    }
}
