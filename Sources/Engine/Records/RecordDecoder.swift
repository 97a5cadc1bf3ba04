internal import ConnectorKit
internal import FluentSyntax
internal import Glibc
internal import JobPlan

/// A decoder that splits blocks into records and decodes them one at a time.
///
/// ## Order of calls
/// For each resource or split, call `begin` with each block in turn, followed by `next` until it returns false. Then
/// call `endResource`, and call `next` again until it returns false.
@safe
struct RecordDecoder: ~Copyable {
    private let format: RecordFormat
    private var base: UnsafePointer<UInt8>
    private(set) var count = 0
    private(set) var position = 0
    private var blockPosition: Int64 = 0
    private var resource = ""
    private var isAfterLastBlock = false
    private var shape = TextShape()
    private var delimiter: RecordDelimiter?

    /// Whether the lines are the result of a job that has escaped some of their characters.
    var unescapes: Bool { self.shape.contains(.escapes) }

    /// Whether the current message may have further records, which ``nextOfMessage(in:)`` decodes.
    private(set) var isInMessage: Bool = false

    /// The current record, valid until the next call of ``next(in:)``, or nil if ``hasFields`` is true.
    private(set) var record = Value.nil

    /// Whether the decoder stored only the fields that the map function reads in ``fields``, and left ``record`` unset.
    private(set) var hasFields = false
    let fieldCount: Int
    let fieldValues: UnsafeMutablePointer<Value>
    private let absentValues: UnsafeMutablePointer<Value>
    private let projected: [ProjectedField]
    private let isProjected: Bool
    private var placeFields = PlaceFields()
    private(set) var hasPlaceFields = false
    private var absentMemory = Arena(limitBytes: 16 << 20, firstBytes: 256)
    private var extractor: JSONFieldExtractor
    private var csv: CSVReader

    /// Whether only selected fields are decoded from JSON lines.
    private let extractsFields: Bool

    /// The current line, if ``nextKnown(in:)`` has scanned it but left its decoding to ``next(in:)``.
    private(set) var seenLine: JSONLine?

    /// The error that makes the whole resource unreadable.
    private var csvFailure: CSVError?

    /// The pending error for an oversized line, if the block contains only the start of such a line.
    private var oversized: OversizedLineError?

    /// Whether a line may hold several JSON values.
    ///
    /// This must not be enabled if reading could resume in the middle of a line.
    private let cutsValues: Bool

    /// The bytes of the record as they appear in the file, without the line terminator.
    private(set) var rawBytes: Bytes
    private(set) var recordOffset: Int64 = 0
    private var text = ByteBuffer(capacity: 16)

    private static let readableCount = SourceBlock.padding

    init(_ step: DecodeStep, cutsValues: Bool = true, warnings: DataWarnings? = nil) {
        self.format = step.format
        self.cutsValues = cutsValues
        let fields = step.fields ?? []
        self.fieldCount = fields.count
        self.projected = fields
        unsafe self.base = UnsafePointer(bitPattern: 16).unsafelyUnwrapped
        self.rawBytes = unsafe Bytes(start: self.base, count: 0)
        unsafe self.fieldValues = .allocate(capacity: max(fields.count, 1))
        unsafe self.fieldValues.initialize(repeating: .nil, count: max(fields.count, 1))
        unsafe self.absentValues = .allocate(capacity: max(fields.count, 1))
        unsafe self.absentValues.initialize(repeating: .nil, count: max(fields.count, 1))
        self.extractor = JSONFieldExtractor(fields: fields.map(\.name))
        if case .json = step.format { self.extractsFields = !fields.isEmpty } else { self.extractsFields = false }
        self.isProjected = step.fields != nil
        self.csv = CSVReader(dialect: CSVDialect())
        self.csv.context.warnings = warnings
        self.makeReader()
        self.fillAbsentValues()
    }

    /// Computes each field's fallback value, taken from the split's file path or else the program's default.
    private mutating func fillAbsentValues() {
        self.absentMemory.reset()
        for (index, field) in self.projected.enumerated() {
            let known = self.placeFields.value(of: field.name)
            unsafe self.absentValues[index] = known ?? field.absentValue.simpleValue(in: &self.absentMemory) ?? .nil
        }
    }

    /// Creates the CSV reader.
    ///
    /// A column may be missing from the file if its value is derived from the file path.
    private mutating func makeReader() {
        guard case .csv(let dialect) = self.format else { return }
        let columns = self.isProjected ? self.projected.map { CSVColumn($0.name, isRequired: !$0.isOptional) } : nil
        let context = self.csv.context
        self.csv = CSVReader(dialect: dialect, columns: columns, placeNames: self.placeFields.names)
        self.csv.context = context
    }

    /// Sets the split location for subsequent records.
    mutating func setPlace(_ place: SplitPlace?) {
        self.shape = place?.shape ?? []
        self.csv.context.schema = place?.schema?.object as? TableSchema
        guard self.hasPlaceFields || place?.fieldNames.isEmpty == false else { return }
        self.placeFields.set(place, format: self.format)
        self.hasPlaceFields = !self.placeFields.names.isEmpty
        self.makeReader()
        self.fillAbsentValues()
    }

    private mutating func addPlaceFields(in arena: inout Arena) throws {
        guard !self.hasFields else { return }
        guard let record = self.placeFields.added(to: self.record, in: &arena) else { throw JSONError.outOfMemory }
        self.record = record
    }

    deinit {
        unsafe self.fieldValues.deallocate()
        unsafe self.absentValues.deallocate()
    }

    /// The key of the record, which is the offset of its line.
    var key: Value { Value(self.recordOffset) }

    /// The offset of the next line, for line-based formats.
    var nextLineOffset: Int64 { self.blockPosition + Int64(min(self.position, self.count)) }

    var place: RecordPlace { RecordPlace(resource: self.resource, offset: self.recordOffset) }

    /// Returns the value of a field that the map reads.
    @inline(__always)
    func field(_ index: Int) -> Value { unsafe self.fieldValues[index] }

    var fields: [Value] { (0..<self.fieldCount).map { self.field($0) } }

    mutating func begin(_ block: SourceBlock, of split: Split) {
        self.seenLine = nil
        unsafe self.base = UnsafePointer(block.base.assumingMemoryBound(to: UInt8.self))
        let delivered = unsafe Bytes(start: self.base, count: block.count)
        self.oversized = block.exceededLimit.map { OversizedLineError(limitBytes: $0, delivered) }
        self.count = self.oversized == nil ? block.count : 0
        self.position = 0
        if case .csv = self.format {
            if self.resource != split.resource || block.position == 0 {
                self.csv.beginResource()
                self.csv.context.resource = split.resource
                self.csvFailure = self.placeFields.failure
            }
            // A split that starts mid-file first receives the start of the file, for detecting the CSV dialect.
            let isHead = split.start > 0 && block.position == 0
            do throws(CSVError) {
                try self.csv.begin(delivered.slice(0, self.count), at: block.position, isHead: isHead)
            } catch {
                self.csvFailure = error
            }
        }
        self.blockPosition = block.position
        self.delimiter = block.delimiter
        self.resource = split.resource
        self.isAfterLastBlock = false
    }

    /// Moves to the record at the given offset in the block.
    mutating func seek(to position: Int) {
        self.position = position
        self.seenLine = nil
    }

    /// Signals that the resource has no more blocks.
    mutating func endResource() {
        self.count = 0
        self.position = 0
        self.isAfterLastBlock = true
    }

    /// Advances to the next record, or returns false if there is none.
    ///
    /// Throws if the record is not in the expected format. ``rawBytes`` and ``place`` then identify the record, and the
    /// next call continues after it. After a ``CSVError`` that is not reported as a rejected record, the rest of the
    /// resource cannot be read.
    @inline(__always)
    mutating func next(in arena: inout Arena) throws -> Bool {
        switch self.format {
        case .text:
            guard self.position < self.count else { return try self.endBlock() }
            self.cutLine()
            self.record = self.unescapes ? try self.unescapedLine(in: &arena) : Value(.string, text: self.rawBytes)
        case .json:
            // Blank lines are not records.
            var line: JSONLine?
            repeat {
                guard self.position < self.count else { return try self.endBlock() }
                line = self.cutLineOfJSON()
            } while Self.isBlank(self.rawBytes)
            do throws(JSONError) {
                try self.decodeJSON(in: &arena, line: line)
            } catch {
                try self.decodeFirstValue(in: &arena, after: error)
            }
            if self.hasPlaceFields { try self.addPlaceFields(in: &arena) }
        case .csv:
            guard try self.decodeCSV(in: &arena) else { return false }
            if self.hasPlaceFields { try self.addPlaceFields(in: &arena) }
        case .bytes, .stored, .typed:
            guard self.position < self.count else { return false }
            self.cutDelimited()
            self.record = Value(.string, text: self.rawBytes)
        }
        return true
    }

    @inline(never)
    private mutating func unescapedLine(in arena: inout Arena) throws -> Value {
        self.text.removeAll()
        TextField.unescape(line: self.rawBytes, of: self.shape, into: &self.text)
        guard let line = arena.makeText(.string, copying: self.text.bytes) else { throw CSVError.outOfMemory }
        return line
    }

    /// Returns false at the end of a block, or throws if the block held an oversized line.
    @inline(never)
    private mutating func endBlock() throws -> Bool {
        guard let error = self.oversized.take() else { return false }
        let count = error.recordBytes
        (self.count, self.position, self.recordOffset) = (count, count, self.blockPosition)
        self.rawBytes = unsafe Bytes(start: self.base, count: count)
        throw error
    }

    @inline(__always)
    private mutating func decodeJSON(
        in arena: inout Arena,
        readableCount: Int = Self.readableCount,
        line: JSONLine? = nil
    ) throws(JSONError) {
        guard self.fieldCount > 0 else {
            self.record = try JSONReader.read(self.rawBytes, in: &arena)
            return
        }
        let extraction = try unsafe self.extractor.extract(
            self.rawBytes,
            readableCount: readableCount,
            line: line,
            into: self.fieldValues,
            arena: &arena
        )
        switch extraction {
        case .fields:
            self.hasFields = true
            self.fillAbsentFields()
        case .value(let value):
            self.hasFields = false
            self.record = value
        }
    }

    /// Decodes the first of several objects or arrays on a line, and leaves the rest to later calls.
    ///
    /// `error` is the error from decoding the line as a whole.
    @inline(never)
    private mutating func decodeFirstValue(in arena: inout Arena, after error: JSONError) throws {
        let line = self.rawBytes
        guard self.cutsValues, case .continues(let end) = error, Self.isContainer(line[end]) else {
            throw JSONRecordError(error, in: line, isLine: true)
        }
        let first = JSONScan.skipSpace(line, 0, limit: line.count)
        guard Self.isContainer(line[first]) else { throw JSONRecordError(error, in: line, isLine: true) }
        self.position = unsafe line.start - self.base + end
        self.rawBytes = line.slice(0, end)
        do throws(JSONError) {
            try self.decodeJSON(in: &arena)
        } catch {
            throw JSONRecordError(error, in: self.rawBytes, isLine: true)
        }
    }

    @inline(__always)
    private mutating func fillAbsentFields() {
        for index in 0..<self.fieldCount where unsafe JSONFieldExtractor.isAbsent(self.fieldValues[index]) {
            unsafe self.fieldValues[index] = self.absentValues[index]
        }
    }

    @inline(__always)
    private mutating func decodeCSV(in arena: inout Arena) throws -> Bool {
        let step: CSVStep
        do throws(CSVError) {
            if let failure = self.csvFailure { throw failure }
            step = self.isAfterLastBlock ? try self.csv.finishResource() : try self.csv.next()
        } catch {
            throw FatalDecodingError(reason: error.description)
        }
        guard step != .exhausted else { return false }
        self.recordOffset = self.csv.recordOffset
        self.rawBytes = self.csv.record
        if step == .rejected, let error = self.csv.rejection { throw error }
        self.hasFields = self.csv.isProjected && self.fieldCount > 0
        guard self.hasFields else {
            // If no field is needed, the record is never read.
            self.record = try self.csv.isProjected ? .nil : self.csv.value(in: &arena)
            return true
        }
        try unsafe self.csv.readColumns(self.fieldCount, into: self.fieldValues, in: &arena)
        self.fillAbsentFields()
        return true
    }

    /// Returns up to `byteLimit` bytes of a decoded record's first line, or an empty array if its block is no longer
    /// available.
    mutating func line(at offset: Int64, byteLimit: Int) -> [UInt8] {
        var rest = self.rawBytes
        if offset != self.recordOffset {
            guard offset >= self.blockPosition, offset - self.blockPosition < Int64(self.count) else { return [] }
            let start = Int(offset - self.blockPosition)
            rest = unsafe Bytes(start: self.base + start, count: self.count - start)
        }
        return Array(rest.slice(0, min(rest.count, byteLimit)).array.prefix { !"\r\n".utf8.contains($0) })
    }

    /// Decodes a message, whose bytes must remain unchanged while the record is in use.
    ///
    /// Returns false if the message holds no record, such as a CSV message with an empty line. Throws like
    /// ``next(in:)``.
    mutating func decode(
        _ message: UnsafeRawBufferPointer,
        at place: RecordPlace,
        exceededLimit: Int32 = 0,
        in arena: inout Arena
    ) throws -> Bool {
        self.resource = place.resource
        self.recordOffset = place.offset
        (self.hasFields, self.isInMessage) = (false, false)
        let start = unsafe message.baseAddress?.assumingMemoryBound(to: UInt8.self) ?? self.base
        self.rawBytes = unsafe Bytes(start: start, count: message.count)
        guard exceededLimit == 0 else {
            let error = OversizedLineError(limitBytes: Int(exceededLimit), self.rawBytes)
            self.rawBytes = self.rawBytes.slice(0, error.recordBytes)
            throw error
        }
        switch self.format {
        case .text, .bytes, .stored, .typed:
            self.record = self.unescapes ? try self.unescapedLine(in: &arena) : Value(.string, text: self.rawBytes)
        case .json:
            let readableCount = unsafe Self.readableCount(after: start + message.count)
            do throws(JSONError) {
                try self.decodeJSON(in: &arena, readableCount: readableCount)
            } catch {
                throw JSONRecordError(error, in: self.rawBytes, isLine: false)
            }
            if self.hasPlaceFields { try self.addPlaceFields(in: &arena) }
        case .csv:
            self.csv.beginResource(isMessage: true)
            self.csv.context.resource = place.resource
            do throws(CSVError) {
                try self.csv.begin(self.rawBytes, at: 0)
            } catch {
                throw FatalDecodingError(reason: error.description)
            }
            if try self.nextOfMessage(in: &arena) { return true }
            // A further line, such as one with only separators, shows that the first is a header.
            let isOneLine: Bool = unsafe !message.dropLast().contains(UInt8(ascii: "\n"))
            if case .csv(let dialect) = self.format, dialect.hasHeader, message.count > 0, isOneLine {
                throw HeaderOnlyMessageError()
            }
            return false
        }
        return true
    }

    /// Decodes the next record of a CSV message, or returns false if it has no more.
    mutating func nextOfMessage(in arena: inout Arena) throws -> Bool {
        let offset: Int64 = self.recordOffset
        defer { (self.recordOffset, self.isAfterLastBlock) = (offset, false) }
        self.isInMessage = true
        var isRecord: Bool = try self.decodeCSV(in: &arena)
        if !isRecord {
            (self.isInMessage, self.isAfterLastBlock) = (false, true)
            isRecord = try self.decodeCSV(in: &arena)
        }
        if isRecord, self.hasPlaceFields { try self.addPlaceFields(in: &arena) }
        return isRecord
    }

    /// Decodes a record from an earlier stage, whose bytes must remain unchanged while the record is in use.
    ///
    /// If `writesText` is set, ``rawBytes`` becomes the record's JSON text.
    mutating func decode(
        encoded bytes: Bytes,
        at place: RecordPlace,
        writesText: Bool,
        in arena: inout Arena
    ) throws {
        self.resource = place.resource
        self.recordOffset = place.offset
        self.hasFields = false
        self.rawBytes = bytes
        self.record = try ValueCodec.decode(bytes, in: &arena, text: .borrowed)
        guard writesText else { return }
        self.text.removeAll()
        var json = ValueJSON()
        try json.append(self.record, to: &self.text)
        self.rawBytes = self.text.bytes
    }

    /// Decodes a value from the transactional store, whose bytes must remain unchanged while the record is in use.
    mutating func decode(stored value: UnsafeRawBufferPointer, at place: RecordPlace, in arena: inout Arena) throws {
        let start = unsafe value.baseAddress?.assumingMemoryBound(to: UInt8.self) ?? self.base
        // Produce the record's text too, because late and rejected records are written as text.
        try self.decode(
            encoded: unsafe Bytes(start: start, count: value.count),
            at: place,
            writesText: true,
            in: &arena
        )
    }

    @inline(__always)
    private mutating func cutLine() {
        let start = unsafe self.base + self.position
        let left = self.count &- self.position
        var length = left
        if let end = unsafe memchr(start, Int32(UInt8(ascii: "\n")), left) {
            length = unsafe UnsafeRawPointer(end) - UnsafeRawPointer(start)
        }
        self.takeLine(length)
    }

    /// Takes the bytes before the next delimiter, or the rest of the block if there is none.
    @inline(never)
    private mutating func cutDelimited() {
        let end = unsafe self.delimiter?.first(in: self.base, from: self.position, to: self.count) ?? self.count
        self.recordOffset = self.delimiter == nil ? 0 : self.blockPosition + Int64(self.position)
        self.rawBytes = self.rest.slice(0, end - self.position)
        self.position = min(end + (self.delimiter?.count ?? 0), self.count)
    }

    @inline(__always)
    var rest: Bytes { unsafe Bytes(start: self.base + self.position, count: self.count &- self.position) }

    @inline(__always)
    private mutating func cutLineOfJSON() -> JSONLine? {
        guard self.extractsFields else {
            self.cutLine()
            return nil
        }
        let line = self.seenLine ?? self.extractor.beginLine(of: self.rest)
        self.seenLine = nil
        self.takeLine(line.length)
        return line
    }

    /// Advances to the next record if it is a simple JSON line with the same fields as the previous one.
    ///
    /// Returns false for any other record and at the end of the block. The caller must then use ``next(in:)``.
    @inline(__always)
    mutating func nextKnown(in arena: inout Arena) -> Bool {
        guard self.extractsFields, self.position < self.count, self.seenLine == nil else { return false }
        let rest = self.rest
        let line = self.extractor.beginLine(of: rest)
        let text = rest.slice(0, line.length)
        guard line.isPlain, unsafe self.extractor.extractKnown(text, into: self.fieldValues, arena: &arena) else {
            self.seenLine = line
            return false
        }
        self.recordOffset = self.blockPosition + Int64(self.position)
        self.rawBytes = text
        self.position &+= line.length &+ 1
        self.hasFields = true
        self.fillAbsentFields()
        return true
    }

    @inline(__always)
    mutating func takeLine(_ lineLength: Int) {
        let start = unsafe self.base + self.position
        var length = lineLength
        self.recordOffset = self.blockPosition + Int64(self.position)
        self.position &+= length &+ 1
        if length > 0, unsafe start[length &- 1] == UInt8(ascii: "\r"), self.position <= self.count { length &-= 1 }
        self.rawBytes = unsafe Bytes(start: start, count: length)
    }
}
