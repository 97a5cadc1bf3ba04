package import ConnectorKit
package import JobPlan

/// A JSON source that also accepts files with multi-line values or a top-level array of records.
///
/// Such a file is called a document.
///
/// Its readers always deliver one value per line, whatever the layout. A document is read entirely by its first split,
/// and its other splits are empty.
package struct JSONDocumentSource: ForwardingSource {
    package let base: any Source
    private let use: RecordUse

    /// Wraps the given source.
    ///
    /// `use` determines whether an array on a single line is one record or a list of records.
    package init(_ source: any Source, use: RecordUse) {
        self.base = source
        self.use = use
    }

    package var sourceCapabilities: SourceCapabilities {
        self.base.capabilities.wrapped {
            guard !$0.decodesRecords else { return }
            $0.isDocument = { split throws(ConnectorError) in try self.layout(of: split) == .document }
        }
    }

    package func makeReader(for split: Split, framing: Framing) throws(ConnectorError) -> any SourceReader {
        guard !self.base.capabilities.decodesRecords else {
            return try self.base.makeReader(for: split, framing: framing)
        }
        if case .lines(let limit) = framing, split.start == 0, split.end == nil, split.weightBytes == 0 {
            // A resource without a size may be a pipe, which can be read only once.
            let reader = try self.base.makeReader(for: split, framing: .stream)
            return JSONDocumentReader(reader, resource: split.resource, lengthLimit: limit, judgedFor: self.use)
        }
        let lines = try self.base.makeReader(for: split, framing: framing)
        guard case .lines(let limit) = framing else { return lines }
        guard split.start > 0 else { return JSONFirstSplitReader(lines, self, split, lengthLimit: limit) }
        let layout: JSONLayout
        do throws(ConnectorError) {
            layout = try self.layout(of: split)
        } catch {
            lines.close()
            throw error
        }
        guard layout == .document else { return lines }
        lines.close()
        return EmptyReader(bytes: 0)
    }

    /// Returns the layout of the resource to which a split belongs.
    package func layout(of split: Split) throws(ConnectorError) -> JSONLayout {
        let limit = JSONLayout.detectionBytes
        let block = SourceBlock(capacity: limit)
        var text = ByteBuffer(capacity: limit + JSONFieldExtractor.readAhead)
        let reader = try self.base.makeReader(for: Self.whole(split), framing: .stream)
        defer { reader.close() }
        while text.count < limit, try reader.poll(into: block) == .block {
            text.append(Bytes(block).slice(0, min(block.count, limit - text.count)))
        }
        return JSONLayout(beginning: text.bytes, isWhole: text.count < limit, use: self.use)
    }

    fileprivate func makeDocumentReader(
        _ split: Split,
        lengthLimit: Int
    ) throws(ConnectorError) -> any SourceReader {
        let reader = try self.base.makeReader(for: Self.whole(split), framing: .stream)
        return JSONDocumentReader(reader, resource: split.resource, lengthLimit: lengthLimit)
    }

    private static func whole(_ split: Split) -> Split {
        Split(id: split.id, resource: split.resource, start: 0, end: nil, weightBytes: split.weightBytes)
    }
}

/// A reader for the first split of a resource.
///
/// It reads lines, unless the first block shows that the resource is a document.
private final class JSONFirstSplitReader: SourceReader {
    private var reader: any SourceReader
    private let source: JSONDocumentSource
    private let split: Split
    private let lengthLimit: Int
    private var isJudged = false

    init(_ reader: any SourceReader, _ source: JSONDocumentSource, _ split: Split, lengthLimit: Int) {
        self.reader = reader
        self.source = source
        self.split = split
        self.lengthLimit = lengthLimit
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        if self.isJudged { return try self.reader.poll(into: block) }
        self.isJudged = true
        do throws(ConnectorError) {
            let poll = try self.reader.poll(into: block)
            if poll == .end || Self.beginsWithLine(block) { return poll }
            if try self.source.layout(of: self.split) == .lines { return poll }
        } catch {
            // An array on a single line may exceed the line length limit.
            guard (try? self.source.layout(of: self.split)) == .document else { throw error }
        }
        let document = try self.source.makeDocumentReader(self.split, lengthLimit: self.lengthLimit)
        self.reader.close()
        self.reader = document
        return try self.reader.poll(into: block)
    }

    func close() { self.reader.close() }

    /// Returns whether the first line is a complete object.
    ///
    /// That is nearly always the case, and it proves that the file is line-delimited.
    private static func beginsWithLine(_ block: SourceBlock) -> Bool {
        let text = Bytes(block)
        guard block.count > 0, text[0] == UInt8(ascii: "{") else { return false }
        let limit = min(text.count, JSONLayout.detectionBytes)
        let end = JSONScan.valueEnd(text, 0, limit: limit, depth: 1)
        guard end > 0, end <= limit else { return false }
        // The value must not span lines. It may be followed by another value on the same line.
        for index in 0..<end where text[index] == UInt8(ascii: "\n") { return false }
        return true
    }
}

/// A reader that converts a JSON document to one value per line, after detecting the layout if necessary.
@safe
private final class JSONDocumentReader: SourceReader {
    private let reader: any SourceReader
    private let resource: String
    private let lengthLimit: Int
    private let piece = SourceBlock(capacity: 256 << 10)
    private var cutter = JSONElementCutter()

    /// How the program uses its records, which guides layout detection.
    ///
    /// It is nil once the layout is known.
    private var use: RecordUse?
    private var layout = JSONLayout.document

    /// The partial value that was carried over from the previous chunk, and its offset.
    private var carry = ByteBuffer()
    private var position: Int64 = 0
    /// The number of leading bytes that have been checked for a byte order mark.
    private var markCount = 0
    private var isAtEnd = false

    init(_ reader: any SourceReader, resource: String, lengthLimit: Int, judgedFor use: RecordUse? = nil) {
        self.use = use
        self.reader = reader
        self.resource = resource
        self.lengthLimit = lengthLimit
    }

    func poll(into block: SourceBlock) throws(ConnectorError) -> SourcePoll {
        block.reset()
        block.consumedBytes = 0
        while !self.isAtEnd {
            guard try self.readPiece(countingInto: block) else {
                self.isAtEnd = true
                guard !self.cutter.isInArray else { throw self.cutOff }
                return self.deliver(Bytes(self.piece).slice(0, 0), into: block)
            }
            if self.markCount < JSONLayout.byteOrderMark.count { self.removeMark() }
            let cut = self.cutPiece()
            let all = Bytes(self.piece)
            if let cut {
                _ = self.deliver(all.slice(0, cut), into: block)
                self.carry.append(all.slice(cut, all.count))
                return .block
            }
            self.carry.append(all)
            guard self.carry.count <= self.lengthLimit else { throw self.tooLong }
        }
        return .end
    }

    /// Reads the next chunk.
    ///
    /// Returns false at the end of the resource.
    private func readPiece(countingInto block: SourceBlock) throws(ConnectorError) -> Bool {
        var poll = try self.reader.poll(into: self.piece)
        block.consumedBytes += self.piece.consumedBytes
        guard let use = self.use else { return poll == .block }
        self.use = nil
        let limit = JSONLayout.detectionBytes
        var head = ByteBuffer(capacity: limit)
        while poll == .block {
            head.append(Bytes(self.piece))
            guard head.count < limit else { break }
            poll = try self.reader.poll(into: self.piece)
            block.consumedBytes += self.piece.consumedBytes
        }
        head.reserve(JSONFieldExtractor.readAhead)
        let beginning = head.bytes.slice(0, min(head.count, limit))
        self.layout = JSONLayout(beginning: beginning, isWhole: head.count < limit, use: use)
        self.piece.grow(to: head.count, preserving: 0)
        unsafe self.piece.base.copyMemory(from: head.bytes.start, byteCount: head.count)
        self.piece.count = head.count
        return head.count > 0
    }

    /// Returns the index after the last value that ends in the current chunk, or nil if no value ends in it.
    private func cutPiece() -> Int? {
        let bytes = unsafe self.piece.base.assumingMemoryBound(to: UInt8.self)
        if self.layout == .document { return unsafe self.cutter.cut(bytes, count: self.piece.count) }
        var end = self.piece.count
        while end > 0, unsafe bytes[end - 1] != UInt8(ascii: "\n") { end -= 1 }
        return end > 0 ? end : nil
    }

    /// Fills a block with the bytes carried over from earlier chunks, followed by `more`.
    private func deliver(_ more: Bytes, into block: SourceBlock) -> SourcePoll {
        let count = self.carry.count + more.count
        block.grow(to: count, preserving: 0)
        unsafe block.base.copyMemory(from: self.carry.bytes.start, byteCount: self.carry.count)
        unsafe (block.base + self.carry.count).copyMemory(from: more.start, byteCount: more.count)
        block.count = count
        block.position = self.position
        self.position += Int64(count)
        self.carry.removeAll(capacityLimit: self.piece.capacity)
        return count > 0 ? .block : .end
    }

    /// Replaces a byte order mark with spaces, so that offsets are preserved.
    private func removeMark() {
        let mark = JSONLayout.byteOrderMark
        for index in 0..<min(self.piece.count, mark.count - self.markCount) {
            if Bytes(self.piece)[index] == mark[self.markCount] {
                unsafe self.piece.base.storeBytes(of: UInt8(ascii: " "), toByteOffset: index, as: UInt8.self)
            }
            self.markCount += 1
        }
    }

    func close() {
        self.reader.close()
        self.isAtEnd = true
    }

    private var tooLong: ConnectorError {
        let message =
            "cannot read '\(self.resource)': the value at byte \(self.position) is longer than \(self.lengthLimit) "
            + "bytes; check for a missing bracket or quote there"
        return ConnectorError(.user, retry: .never, message)
    }

    private var cutOff: ConnectorError {
        let message =
            "cannot read '\(self.resource)': the JSON array has no closing ]; the file may be truncated, so fetch it "
            + "again or close the array"
        return ConnectorError(.external, retry: .never, message)
    }
}

extension Bytes {
    fileprivate init(_ block: SourceBlock) {
        unsafe self.init(start: UnsafePointer(block.base.assumingMemoryBound(to: UInt8.self)), count: block.count)
    }
}
