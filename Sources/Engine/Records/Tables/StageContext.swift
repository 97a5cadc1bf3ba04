internal import ConnectorKit
internal import JobPlan

/// The context of the current record in a source subtask, such as its origin and message metadata, which record
/// functions can query.
struct StageContext: ~Copyable {
    private let record: RecordContext

    /// Whether any function queries the context.
    ///
    /// If none does, nothing is recorded per record.
    private let areUsed: Bool

    /// The subtask's split numbers, indexed by the reader's split index that each message carries.
    private var numbers: [Int] = []
    private var reader: (any StreamReader)?
    private var origins: [SplitOrigin?] = []

    /// Whether any split has fields derived from its directory names, or escaped text.
    ///
    /// `place` is the location of the split that was last queried.
    private var hasFields = false
    private var placeSplit = -1
    private(set) var place: SplitPlace?

    /// Whether source message metadata is propagated to the stream's output, and whether it includes headers.
    let carriesMetadata: Bool
    private let carriesHeaders: Bool
    private var headerReader: (any HeaderListingReader)?
    private var encoder = MessageMetadata.Encoder()

    /// The result of ``deliversTombstones()`` for the current block, once it is needed.
    private var hasTombstoneRecords: Bool?

    init(_ record: RecordContext, areUsed: Bool, output: MessageOptions) {
        self.carriesMetadata = output.usesSource
        self.carriesHeaders = output.keptHeaders != .nothing
        self.record = record
        self.areUsed = areUsed
    }

    var sideBlocks: [OutputBlock] { self.record.sides.map(\.block) }

    mutating func addSplit(_ origin: SplitOrigin?) {
        self.origins.append(origin)
        if origin?.place?.affectsDecoding == true { self.hasFields = true }
    }

    mutating func replaceSplit(_ number: Int, _ origin: SplitOrigin?) {
        self.origins[number] = origin
        if origin?.place?.affectsDecoding == true { self.hasFields = true }
        if self.placeSplit == number { self.placeSplit = -1 }
    }

    /// Switches to the given split, and returns whether the fields derived from its path or its shape differ from the
    /// previous split's.
    @inline(__always)
    mutating func changesFields(at split: Int) -> Bool {
        guard self.hasFields, split != self.placeSplit else { return false }
        let (fields, shape) = (self.place?.fields, self.place?.shape)
        (self.placeSplit, self.place) = (split, self.origins[split]?.place)
        return self.place?.fields != fields || self.place?.shape != shape
    }

    /// Starts a block of records from a file.
    func beginBlock(of split: Int) { self.beginBlock(from: self.origins[split]) }

    func beginBlock(from origin: SplitOrigin?) { self.record.begin(nil, reader: nil, origin: origin) }

    /// Starts a block of messages.
    ///
    /// `numbers` holds the numbers of the reader's splits.
    mutating func beginBlock(of reader: any StreamReader, numbers: [Int]) {
        self.reader = reader
        self.numbers = numbers
        self.hasTombstoneRecords = nil
        if self.carriesHeaders { self.headerReader = reader.capabilities.headers }
        if self.record.sides.contains(where: \.keepsHeaders) {
            self.record.headerReader = reader.capabilities.headers
        }
    }

    /// Returns whether the messages without a value in the current block are nil records.
    mutating func deliversTombstones() -> Bool {
        if self.hasTombstoneRecords == nil { self.hasTombstoneRecords = self.reader?.capabilities.deliversTombstones }
        return self.hasTombstoneRecords == true
    }

    /// Returns the ``MessageMetadata`` for a message in the current block.
    ///
    /// The result is valid until the next call.
    mutating func metadata(of message: StreamMessage, isTombstone: Bool = false) -> Bytes? {
        self.encoder.encode(message, of: self.headerReader, isTombstone: isTombstone)
    }

    /// Starts processing a message and returns the number of its split.
    @inline(__always)
    func begin(_ message: StreamMessage) -> Int {
        let split = self.numbers[message.split]
        if self.areUsed { self.record.begin(message, reader: self.reader, origin: self.origins[split]) }
        return split
    }

    @inline(__always)
    func mark() { if self.areUsed { self.record.mark() } }

    @inline(__always)
    func setTime(_ time: Int64) { if self.areUsed { self.record.time = time } }

    func takeBack() { self.record.takeBack() }
}
