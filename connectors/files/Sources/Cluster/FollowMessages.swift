internal import ConnectorKit
internal import WireFormat

/// The options with which a node follows files for a stream.
struct FollowSettings: Hashable, Sendable {
    /// A random number, by which the channels of one source in one process share their scans.
    var source: UInt64
    var selection: FileSelection
    var encoding: String?
    var ends: RecordEnds
    var startsAtEnd: Bool
    var rotates: Bool?

    /// The options of the decoder if the files are typed, in which case `ends` does not apply.
    var decoding: [String: String]?
}

/// A request to the node that has some followed files.
enum FollowRequest: Hashable, Sendable {
    /// Starts a channel.
    case open(FollowSettings)
    /// Compares the named splits with the files at their locations.
    case recognise([String])
    /// Adds the splits of a checkpoint, before the first discovery.
    case recall([StreamSplit])
    /// Returns the new splits, and the current fingerprints of the `watched` ones.
    case discover(Urgency, reportsEdits: Bool, watched: [String])
    /// Adds splits to the channel's reader.
    case add([StreamSplit])
    /// Pauses and resumes splits, and returns the next records.
    case poll(paused: [Int], resumed: [Int])
    case close
    /// Returns the fingerprints of the rotated files of the logs with the given paths.
    case findRotated([String])

    enum Urgency: UInt8, Sendable {
        case whenDue, now, complete
    }

    /// The maximum number of splits in one request.
    static let splitLimit: Int = 512
}

/// How a node's file compares with a split that another node has found at the same path.
enum Recognition: UInt8, Sendable {
    case absent, different
    /// The file is too short for a comparison, as a copy is before it has caught up.
    case shorter
    case copy
    /// The inode is also the same.
    case original

    var isSame: Bool { self == .copy || self == .original }
}

/// The reply to any ``FollowRequest``, which sets only the fields that concern it.
struct FollowReply: Hashable, Sendable {
    /// The state of one of a reader's splits after the records of the reply.
    struct SplitState: Hashable, Sendable {
        let index: Int
        let name: String
        var end: Int64?
        var isCaughtUp: Bool = false
        var isRetired: Bool = false
    }

    var failure: String?
    var warnings: [String] = []
    var edits: [String] = []
    var recognitions: [Recognition] = []
    var splits: [StreamSplit] = []
    var fingerprints: [String] = []
    var fileCount: Int = 0
    var byteCount: Int64 = 0

    /// The age in milliseconds of the last scan whose files have all been discovered or read.
    var age: Int64?
    var states: [SplitState] = []
    var expectsSplit: Bool = false
    var obstacle: String?

    /// The records, in the encoding of ``RecordPage``.
    var records: [UInt8] = []
}

extension FollowRequest {
    private enum Tag: UInt8 {
        case open = 1
        case recognise, recall, discover, add, poll, close, findRotated
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .open(let settings):
            writer.write(Tag.open.rawValue)
            settings.write(to: &writer)
            writer.write(settings.selection.allowsPartial)
        case .recognise(let names):
            writer.write(Tag.recognise.rawValue)
            writer.write(texts: names)
        case .recall(let splits):
            writer.write(Tag.recall.rawValue)
            writer.write(splits: splits)
        case .discover(let urgency, let reportsEdits, let watched):
            writer.write(Tag.discover.rawValue)
            writer.write(urgency.rawValue)
            writer.write(reportsEdits)
            writer.write(texts: watched)
        case .add(let splits):
            writer.write(Tag.add.rawValue)
            writer.write(splits: splits)
        case .poll(let paused, let resumed):
            writer.write(Tag.poll.rawValue)
            for indices in [paused, resumed] { writer.write(indices) { index, writer in writer.write(Int64(index)) } }
        case .close: writer.write(Tag.close.rawValue)
        case .findRotated(let paths):
            writer.write(Tag.findRotated.rawValue)
            writer.write(texts: paths)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch try reader.readCase(Tag.self) {
        case .open:
            var settings = try FollowSettings(from: &reader)
            // A node of 0.6.0 neither sends nor reads the flag.
            settings.selection.allowsPartial = (try? reader.readFlag()) ?? true
            self = .open(settings)
        case .recognise: self = .recognise(try reader.readTexts())
        case .recall: self = .recall(try reader.readSplits())
        case .discover:
            let urgency = try reader.readCase(Urgency.self)
            self = .discover(urgency, reportsEdits: try reader.readFlag(), watched: try reader.readTexts())
        case .add: self = .add(try reader.readSplits())
        case .poll: self = .poll(paused: try reader.readIndices(), resumed: try reader.readIndices())
        case .close: self = .close
        case .findRotated: self = .findRotated(try reader.readTexts())
        }
    }
}

extension FollowSettings {
    private enum Format: UInt8 {
        case lines, json, csv, typed
    }

    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.source)
        writer.write(texts: self.selection.patterns)
        for flag in [self.selection.isRecursive, self.rotates] {
            writer.write(flag) { flag, writer in writer.write(flag) }
        }
        writer.write(optional: self.encoding)
        writer.write(self.startsAtEnd)
        if let decoding {
            writer.write(Format.typed.rawValue)
            return writer.write(texts: decoding.sorted { $0.key < $1.key }.flatMap { [$0.key, $0.value] })
        }
        switch self.ends {
        case .lines: writer.write(Format.lines.rawValue)
        case .json: writer.write(Format.json.rawValue)
        case .csv(let hasHeader, let separator, let hasQuotes):
            writer.write(Format.csv.rawValue)
            writer.write(hasHeader)
            writer.write(separator)
            writer.write(hasQuotes)
        }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.source = try reader.read()
        self.selection = FileSelection(patterns: try reader.readTexts(), isRecursive: try reader.readOptionalFlag())
        self.rotates = try reader.readOptionalFlag()
        self.encoding = try reader.readOptionalText()
        self.startsAtEnd = try reader.readFlag()
        switch try reader.readCase(Format.self) {
        case .lines: self.ends = .lines
        case .json: self.ends = .json
        case .typed:
            let texts = try reader.readTexts()
            let pairs = stride(from: 1, to: texts.count, by: 2).map { (texts[$0 - 1], texts[$0]) }
            (self.ends, self.decoding) = (.lines, Dictionary(pairs) { $1 })
        case .csv:
            self.ends = .csv(
                hasHeader: try reader.readFlag(),
                separator: try reader.read(),
                hasQuotes: try reader.readFlag()
            )
        }
    }
}

extension FollowReply {
    var bytes: [UInt8] {
        var writer = MessageWriter(capacity: self.records.count + 1_024)
        writer.write(optional: self.failure)
        writer.write(optional: self.obstacle)
        for texts in [self.warnings, self.edits, self.fingerprints] { writer.write(texts: texts) }
        writer.write(self.recognitions) { recognition, writer in writer.write(recognition.rawValue) }
        writer.write(splits: self.splits)
        writer.write(Int64(self.fileCount))
        writer.write(self.byteCount)
        writer.write(self.age) { age, writer in writer.write(age) }
        writer.write(self.states) { state, writer in
            writer.write(Int64(state.index))
            writer.write(state.name)
            writer.write(state.end) { end, writer in writer.write(end) }
            writer.write(state.isCaughtUp)
            writer.write(state.isRetired)
        }
        writer.write(self.expectsSplit)
        writer.write(self.records)
        return writer.bytes
    }

    init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.failure = try reader.readOptionalText()
        self.obstacle = try reader.readOptionalText()
        self.warnings = try reader.readTexts()
        self.edits = try reader.readTexts()
        self.fingerprints = try reader.readTexts()
        self.recognitions = try reader.readArray { reader throws(MessageError) in try reader.readCase(Recognition.self)
        }
        self.splits = try reader.readSplits()
        self.fileCount = try reader.readCount()
        self.byteCount = Int64(try reader.readCount())
        self.age = try reader.readOptionalCount()
        self.states = try reader.readArray { reader throws(MessageError) in
            SplitState(
                index: try reader.readCount(),
                name: try reader.readText(),
                end: try reader.readOptionalCount(),
                isCaughtUp: try reader.readFlag(),
                isRetired: try reader.readFlag()
            )
        }
        self.expectsSplit = try reader.readFlag()
        self.records = try reader.readBytes()
    }
}

extension MessageWriter {
    fileprivate mutating func write(texts: [String]) { self.write(texts) { text, writer in writer.write(text) } }

    fileprivate mutating func write(optional text: String?) { self.write(text) { text, writer in writer.write(text) } }

    fileprivate mutating func write(splits: [StreamSplit]) {
        self.write(splits) { split, writer in
            writer.write(split.name)
            writer.write(split.position)
        }
    }
}

extension MessageReader {
    fileprivate mutating func readCase<Case: RawRepresentable<UInt8>>(_ type: Case.Type) throws(MessageError) -> Case {
        guard let value = Case(rawValue: try self.read()) else { throw .invalid("a tag", offset: self.position - 1) }
        return value
    }

    fileprivate mutating func readTexts() throws(MessageError) -> [String] {
        try self.readArray { reader throws(MessageError) in try reader.readText() }
    }

    fileprivate mutating func readIndices() throws(MessageError) -> [Int] {
        try self.readArray { reader throws(MessageError) in try reader.readCount() }
    }

    fileprivate mutating func readSplits() throws(MessageError) -> [StreamSplit] {
        try self.readArray { reader throws(MessageError) in
            StreamSplit(name: try reader.readText(), position: Int64(try reader.readCount()))
        }
    }

    fileprivate mutating func readOptionalText() throws(MessageError) -> String? {
        try self.readOptional { reader throws(MessageError) in try reader.readText() }
    }

    fileprivate mutating func readOptionalFlag() throws(MessageError) -> Bool? {
        try self.readOptional { reader throws(MessageError) in try reader.readFlag() }
    }

    fileprivate mutating func readOptionalCount() throws(MessageError) -> Int64? {
        try self.readOptional { reader throws(MessageError) in Int64(try reader.readCount()) }
    }
}
