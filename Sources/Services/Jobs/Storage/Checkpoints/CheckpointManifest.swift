package import CoreTypes
package import JobsCore
package import Pieces

/// The list of a checkpoint's contents.
///
/// A checkpoint exists if and only if its manifest does.
///
/// A manifest is text with one entry per line and fields separated by single spaces. In names, `%` and all bytes other
/// than printable ASCII are written as `%XX`. The last line is `end` followed by a 64-bit FNV-1a hash of all preceding
/// bytes, so a truncated or modified manifest is rejected.
package struct CheckpointManifest: Hashable, Sendable {
    /// A file that contains pieces of one subtask's state.
    ///
    /// It may be shared by several checkpoints.
    package struct Blob: Hashable, Sendable {
        package let owner: StateOwner

        /// The checkpoint that the blob was written for.
        package let checkpoint: Int64
        package let file: String

        /// The uncompressed size of the state.
        ///
        /// `storedByteCount` is its size on disk.
        package let byteCount: Int64
        package let storedByteCount: Int64

        /// The index of the worker whose share has the file, or nil if the file is stored with the manifest.
        package var share: Int?

        /// The one piece for which the file is listed, if another job has written it.
        package var link: Link?

        package init(
            owner: StateOwner,
            checkpoint: Int64,
            file: String,
            byteCount: Int64,
            storedByteCount: Int64
        ) {
            self.owner = owner
            self.checkpoint = checkpoint
            self.file = file
            self.byteCount = byteCount
            self.storedByteCount = storedByteCount
        }
    }

    /// The index of a piece whose content is that of another job's piece.
    package struct Link: Hashable, Sendable {
        package let index: Int
        package let origin: PieceOrigin
    }

    /// A piece of state that belongs to this checkpoint.
    package struct Piece: Hashable, Sendable {
        package let owner: StateOwner

        /// The number of the checkpoint for which the piece's blob was written.
        ///
        /// `index` is the piece's position in that blob.
        package let checkpoint: Int64
        package let index: Int
        package let name: String
        package let keyCount: Int64

        package init(owner: StateOwner, checkpoint: Int64, index: Int, name: String, keyCount: Int64) {
            self.owner = owner
            self.checkpoint = checkpoint
            self.index = index
            self.name = name
            self.keyCount = keyCount
        }
    }

    /// Output that becomes visible once this checkpoint is complete.
    package struct Delivery: Hashable, Sendable {
        /// The name of the job's sink: `output`, `alerts`, `late`, `dead-letters` or `side-NAME`.
        package let sink: String
        package let subtask: Int

        /// The token that identifies the pending output to the sink.
        package let token: String

        package init(sink: String, subtask: Int, token: String) {
            self.sink = sink
            self.subtask = subtask
            self.token = token
        }
    }

    /// The format version: 2 for a chain of stages, and 3 for a dataflow.
    package var version = 2
    package var number: Int64
    package var job: String

    /// The state layout of each operator, as described by the job.
    ///
    /// It determines how the state is interpreted.
    package var operators: [String: String] = [:]

    /// The hashes of the parameters and definitions that produced each operator's state, or nil if they are unknown.
    ///
    /// They are not part of ``text``, because earlier versions reject unrecognised lines.
    package var fingerprints: [String: [String: UInt64]]?

    /// The record counts of each source and operator, which are not part of ``text`` either.
    package var counts: [String: [String: UInt64]]?
    package var parallelism: Int
    package var isSavepoint = false

    /// The creation time in milliseconds since 1970.
    package var createdAt: Int64
    package var watermark: Int64

    /// The input watermark of each stage, by channel name.
    ///
    /// In version 2, it is empty if no stage was ahead of another. In version 3, it has an entry for each port.
    package var stageWatermarks: [String: Int64] = [:]
    package var splits: [SplitProgress] = []

    /// The splits that are stored in pieces instead of ``splits``, or nil if there are none.
    ///
    /// Earlier releases reject its entry, and so cannot mistake those splits for new ones.
    package var settled: Settled?
    package var blobs: [Blob] = []

    /// The pieces of state.
    ///
    /// Each owner's pieces are listed in restore order.
    package var pieces: [Piece] = []
    package var deliveries: [Delivery] = []

    var sections: [ManifestSection: [[String]]] = [:]

    /// Whether the facts that have an old encoding are written as sections too, which 0.5.0 cannot read.
    package var usesSections = false

    /// The shares that the workers have written, which the log records instead of ``text``.
    package var shares: [CheckpointShare] = []

    package init(number: Int64, job: String, parallelism: Int, createdAt: Int64, watermark: Int64) {
        self.number = number
        self.job = job
        self.parallelism = parallelism
        self.createdAt = createdAt
        self.watermark = watermark
    }

    /// The subtasks that own state in the checkpoint, sorted.
    package var owners: [StateOwner] { Set(self.pieces.map(\.owner)).sorted() }

    /// The blobs that were written for this checkpoint.
    ///
    /// The other blobs are shared with older checkpoints.
    package var ownBlobs: [Blob] { self.blobs.filter { $0.checkpoint == self.number } }

    /// The blobs that are stored with the manifest, and not in the shares of workers.
    package var commonBlobs: [Blob] { self.blobs.filter { $0.share == nil } }

    /// The maximum size of a manifest, in bytes.
    ///
    /// A larger checkpoint is not committed. A manifest must fit into one message to a worker process.
    package static let byteLimit = 256 << 20
}

/// An error in parsing a manifest.
package struct ManifestError: Error, Hashable, Sendable, CustomStringConvertible {
    package let line: Int
    package let reason: String

    /// Whether the manifest is intact, but needs a later release.
    var isUnsupported = false

    package var description: String { "line \(self.line) of the manifest: \(self.reason)" }
}

extension CheckpointManifest {
    private static let header = "weir-checkpoint"

    /// The suffix of the name in an entry that holds the gap of the preceding split.
    ///
    /// Earlier releases ignore the entry as an unknown split, so they can take over a stream during an upgrade.
    private static let gapSuffix = "\0gap"

    package var text: String {
        var lines = [
            "\(Self.header) \(self.version)", "number \(self.number)", "job \(Self.escaped(self.job))",
            "parallelism \(self.parallelism)",
            "savepoint \(self.isSavepoint ? 1 : 0)", "created \(self.createdAt)", "watermark \(self.watermark)",
        ]
        for (id, shape) in self.operators.sorted(by: { $0.key < $1.key }) {
            lines.append("operator \(Self.escaped(id)) \(Self.escaped(shape))")
        }
        for (stage, watermark) in self.storedStages.sorted(by: { $0.key < $1.key }) {
            lines.append("stage \(Self.escaped(stage)) \(watermark)")
        }
        for split in self.splits {
            lines.append(Self.line(of: split))
            if split.gap > 0 { lines.append("split \(Self.escaped(split.name + Self.gapSuffix)) \(split.gap) 0 0") }
        }
        if let settled { lines.append("settled \(settled.count) \(settled.positionSum)") }
        for blob in self.blobs {
            lines.append(
                blob.linkLine ?? "blob \(Self.escaped(blob.owner.operatorID)) \(blob.owner.subtask) \(blob.checkpoint)"
                    + " \(Self.escaped(blob.file)) \(blob.byteCount) \(blob.storedByteCount)"
                    + (blob.share.map { " \($0)" } ?? "")
            )
        }
        for piece in self.pieces {
            lines.append(
                "piece \(Self.escaped(piece.owner.operatorID)) \(piece.owner.subtask) \(piece.checkpoint)"
                    + " \(piece.index) \(Self.escaped(piece.name)) \(piece.keyCount)"
            )
        }
        for delivery in self.deliveries {
            lines.append("delivery \(Self.escaped(delivery.sink)) \(delivery.subtask) \(Self.escaped(delivery.token))")
        }
        let body = (lines + self.sectionLines).joined(separator: "\n") + "\n"
        return body + "end \(String(Self.hash(body.utf8), radix: 16))\n"
    }

    /// Returns the entry of a split, without its gap.
    static func line(of split: SplitProgress) -> String {
        let recordTime = split.recordTime.map { " \($0)" } ?? ""
        return
            "split \(Self.escaped(split.name)) \(split.position) \(split.latest) \(split.isFinished ? 1 : 0)\(recordTime)"
    }

    /// Parses a manifest, optionally without its splits, pieces, stages and operators, which take most of the time.
    package init(parsing bytes: [UInt8], onlyBlobs: Bool = false) throws(ManifestError) {
        guard String(validating: bytes, as: UTF8.self) != nil else {
            throw ManifestError(line: 1, reason: "it is not valid UTF-8")
        }
        var lines = Self.parts(of: bytes[...], separator: "\n")
        guard lines.popLast()?.isEmpty == true, let last = lines.popLast(), last.starts(with: "end ".utf8) else {
            throw ManifestError(line: lines.count + 1, reason: "it is truncated")
        }
        guard last.dropFirst(4).elementsEqual(String(Self.hash(bytes[..<last.startIndex]), radix: 16).utf8) else {
            throw ManifestError(
                line: lines.count + 1,
                reason: "the hash does not match: the file was modified or is corrupt"
            )
        }
        let first = String(decoding: lines.first ?? [], as: UTF8.self)
        guard let version = (2...3).first(where: { first == "\(Self.header) \($0)" }) else {
            throw ManifestError(line: 1, reason: "it was written by another version of Weir")
        }
        self.init(number: 0, job: "", parallelism: 0, createdAt: 0, watermark: 0)
        self.version = version
        for (index, line) in lines.enumerated().dropFirst() {
            if onlyBlobs, Self.detailPrefixes.contains(where: line.starts) { continue }
            guard self.take(Self.parts(of: line, separator: " ").map { String(decoding: $0, as: UTF8.self) }) else {
                let text = String(decoding: line, as: UTF8.self)
                throw ManifestError(line: index + 1, reason: "'\(text)' is not a valid entry")
            }
        }
        if let unknown = self.sections.keys.filter({ !$0.isReadable }).min(by: { $0.heading < $1.heading }) {
            throw ManifestError(
                line: (lines.firstIndex { $0.starts(with: unknown.heading.utf8) } ?? 0) + 1,
                reason: "it requires version \(unknown.version) of the section '\(unknown.name)', which this release "
                    + "of Weir cannot read; use the release that wrote it, or a later one",
                isUnsupported: true
            )
        }
        guard self.number > 0, self.parallelism > 0 else {
            throw ManifestError(line: lines.count, reason: "the checkpoint number or the parallelism is missing")
        }
    }

    private static let detailPrefixes = ["split ", "piece ", "stage ", "operator "].map { Array($0.utf8) }

    private static func parts(of bytes: ArraySlice<UInt8>, separator: Unicode.Scalar) -> [ArraySlice<UInt8>] {
        var (parts, start) = ([ArraySlice<UInt8>](), bytes.startIndex)
        while let end = bytes[start...].firstIndex(of: UInt8(ascii: separator)) {
            parts.append(bytes[start..<end])
            start = end + 1
        }
        parts.append(bytes[start...])
        return parts
    }

    /// Parses the fields of one manifest line into this value, and returns false if they are not a valid entry.
    private mutating func take(_ fields: [String]) -> Bool {
        let numbers = fields.map { Int64($0) }
        switch (fields[0], fields.count) {
        case ("number", 2): return Self.set(&self.number, numbers[1])
        case ("created", 2): return Self.set(&self.createdAt, numbers[1])
        case ("watermark", 2): return Self.set(&self.watermark, numbers[1])
        case ("parallelism", 2):
            guard let count = numbers[1], (1...65_536).contains(count) else { return false }
            self.parallelism = Int(count)
        case ("savepoint", 2):
            self.isSavepoint = fields[1] == "1"
        case ("job", 2): return Self.set(&self.job, Self.unescaped(fields[1]))
        case ("operator", 3):
            guard let id = Self.unescaped(fields[1]), let shape = Self.unescaped(fields[2]) else { return false }
            self.operators[id] = shape
        case ("stage", 3):
            guard let stage = Self.unescaped(fields[1]), let watermark = numbers[2] else { return false }
            self.takeStage(stage, watermark)
        case ("section", 4...): return self.takeSection(fields)
        case ("split", _): return self.takeSplit(fields)
        case ("settled", 3):
            guard let count = numbers[1], count > 0, let sum = numbers[2] else { return false }
            self.settled = Settled(count: Int(count), positionSum: sum)
        case ("blob", 7...8): return self.takeBlob(fields, numbers)
        case ("piece", 7): return self.takePiece(fields, numbers)
        case ("delivery", 4):
            guard let sink = Self.unescaped(fields[1]), let subtask = numbers[2], let token = Self.unescaped(fields[3])
            else { return false }
            self.deliveries.append(Delivery(sink: sink, subtask: Int(subtask), token: token))
        default: return false
        }
        return true
    }

    /// Parses a split entry.
    ///
    /// It includes the time of the last record only if the source provides one.
    static func split(_ fields: [String]) -> SplitProgress? {
        guard (5...6).contains(fields.count), let name = Self.unescaped(fields[1]), let position = Int64(fields[2]),
            let latest = Int64(fields[3]), fields.count == 5 || Int64(fields[5]) != nil
        else { return nil }
        let recordTime = fields.count == 5 ? nil : Int64(fields[5])
        return SplitProgress(
            name: name,
            position: position,
            latest: latest,
            isFinished: fields[4] == "1",
            recordTime: recordTime
        )
    }

    private mutating func takeSplit(_ fields: [String]) -> Bool {
        guard let split = Self.split(fields) else { return false }
        if let last = self.splits.last, split.name == last.name + Self.gapSuffix {
            self.splits[self.splits.count - 1].gap = split.position
            return split.position > 0 && last.position <= .max - split.position
        }
        self.splits.append(split)
        return true
    }

    private mutating func takeBlob(_ fields: [String], _ numbers: [Int64?]) -> Bool {
        guard let owner = Self.owner(fields, numbers), let checkpoint = numbers[3],
            let file = Self.unescaped(fields[4]), let byteCount = numbers[5], let stored = numbers[6],
            checkpoint > 0, !file.contains("/"), byteCount >= 0, stored >= 0
        else { return false }
        var blob = Blob(owner: owner, checkpoint: checkpoint, file: file, byteCount: byteCount, storedByteCount: stored)
        if fields.count == 8 {
            guard let share = numbers[7], (0..<Int64(StreamCheckpoint.sharesLimit)).contains(share) else {
                return false
            }
            blob.share = Int(share)
        }
        self.blobs.append(blob)
        return true
    }

    private mutating func takePiece(_ fields: [String], _ numbers: [Int64?]) -> Bool {
        guard let owner = Self.owner(fields, numbers), let checkpoint = numbers[3], let index = numbers[4],
            let name = Self.unescaped(fields[5]), let keyCount = numbers[6],
            checkpoint > 0, (0...Int64(UInt32.max)).contains(index), keyCount >= 0
        else { return false }
        self.pieces.append(
            Piece(owner: owner, checkpoint: checkpoint, index: Int(index), name: name, keyCount: keyCount)
        )
        return true
    }

    private static func owner(_ fields: [String], _ numbers: [Int64?]) -> StateOwner? {
        guard let id = Self.unescaped(fields[1]), let subtask = numbers[2], (0..<65_536).contains(subtask) else {
            return nil
        }
        return StateOwner(operatorID: id, subtask: Int(subtask))
    }

    private static func set<Field>(_ field: inout Field, _ value: Field?) -> Bool {
        guard let value else { return false }
        field = value
        return true
    }

    private static let digits: [UInt8] = Array("0123456789ABCDEF".utf8)

    private static func isPlain(_ byte: UInt8) -> Bool { byte > 0x20 && byte < 0x7F && byte != UInt8(ascii: "%") }

    /// Escapes a name for use as a field.
    ///
    /// The empty string is written as `%`.
    package static func escaped(_ text: String) -> String {
        if text.isEmpty { return "%" }
        if text.utf8.allSatisfy(Self.isPlain) { return text }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(3 * text.utf8.count)
        for byte in text.utf8 {
            bytes.append(Self.isPlain(byte) ? byte : UInt8(ascii: "%"))
            guard !Self.isPlain(byte) else { continue }
            bytes.append(Self.digits[Int(byte >> 4)])
            bytes.append(Self.digits[Int(byte & 15)])
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    package static func unescaped(_ text: String) -> String? {
        if text == "%" { return "" }
        guard text.utf8.contains(UInt8(ascii: "%")) else { return text }
        var bytes: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard rest.count >= 2, let value = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) else {
                return nil
            }
            rest = rest.dropFirst(2)
            bytes.append(value)
        }
        return String(validating: bytes, as: UTF8.self)
    }

    /// Returns the 64-bit FNV-1a hash of the given bytes.
    ///
    /// Source: Fowler, Noll and Vo.
    package static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in bytes { hash = (hash ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
        return hash
    }
}
