internal import ConnectorKit
internal import ObjectStorage
private import Platform

/// The names of part files in a bucket, each of which contains the run that wrote it and is therefore never reused.
///
/// A batch job writes `part-PARTITION.RUN-ATTEMPT`, and a stream writes `part-SUBTASK-RUN-NUMBER`.
enum BucketName {
    private static let runBytes = 20

    /// Returns a random name of a run, which starts with the time so that the files of a subtask sort by age.
    static func newRun(isStream: Bool = false) -> String {
        let random = SystemEntropy().next()
        let time = self.padded(Int(SystemWallClock().millisecondsSince1970), to: 11, radix: 16)
        let ending = isStream ? self.streamEnding : self.padded(1 + Int(random % 0xFF), to: 2, radix: 16)
        return "r" + time + self.padded(Int(random >> 40), to: 6, radix: 16) + ending
    }

    /// The last digits of a stream's run, which leaves no uncommitted objects that a listing would have to find.
    static let streamEnding = "00"

    static func padded(_ number: Int, to count: Int, radix: Int = 10) -> String {
        let digits = String(number, radix: radix)
        return String(repeating: "0", count: max(0, count - digits.count)) + digits
    }

    static func isRun(_ text: String) -> Bool {
        text.utf8.count == self.runBytes && text.first == "r" && text.dropFirst().allSatisfy(\.isHexDigit)
    }

    /// Divides a key into its folder, which is empty or ends with a slash, and its file name.
    static func split(_ key: String) -> (folder: String, file: String) {
        let start = key.utf8.lastIndex(of: UInt8(ascii: "/")).map(key.utf8.index(after:)) ?? key.startIndex
        return (
            String(decoding: key.utf8[..<start], as: UTF8.self), String(decoding: key.utf8[start...], as: UTF8.self)
        )
    }

    static func isPart(_ key: String) -> Bool { self.split(key).file.hasPrefix(OutputDirectory.partPrefix) }

    /// Returns the run that wrote a part file, or nil if Weir did not write it to a bucket.
    static func run(of key: String) -> String? {
        let fields = self.split(key).file.utf8.split { $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: ".") }
        guard fields.count > 3, fields[0].elementsEqual("part".utf8) else { return nil }
        return String(fields[2]).flatMap { self.isRun($0) ? $0 : nil }
    }

    static func isOfBatch(_ key: String) -> Bool { self.run(of: key).map { key.contains("." + $0) } ?? false }

    static func relative(_ key: String, to prefix: String) -> String {
        String(decoding: key.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
    }
}

/// The strings of a JSON document that Weir wrote, in which a quotation mark only ever delimits a string.
enum QuotedTexts {
    static func quoted(_ text: String) -> String {
        let bytes = text.utf8.flatMap { byte in
            byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\")
                ? Array(("\\u" + BucketName.padded(Int(byte), to: 4, radix: 16)).utf8) : [byte]
        }
        return "\"" + String(decoding: bytes, as: UTF8.self) + "\""
    }

    static func list(_ texts: [String]) -> String { "[" + texts.map(self.quoted).joined(separator: ",") + "]" }

    /// Returns the string values by the key that precedes them, or nil if the document is truncated or malformed.
    static func values(in bytes: [UInt8]) -> [String: [String]]? {
        let pieces = bytes.split(separator: UInt8(ascii: "\""), omittingEmptySubsequences: false)
        guard pieces.count % 2 == 1, bytes.suffix(3).elementsEqual("]}\n".utf8) else { return nil }
        var (values, key) = ([String: [String]](), "")
        for index in stride(from: 1, to: pieces.count, by: 2) {
            let parts = pieces[index].split(separator: UInt8(ascii: "\\"), omittingEmptySubsequences: false)
            var plain = Array(parts[0])
            for part in parts.dropFirst() {
                let digits = String(decoding: part.dropFirst().prefix(4), as: UTF8.self)
                guard let byte = UInt8(digits, radix: 16) else { return nil }
                plain += [byte] + part.dropFirst(5)
            }
            let text = String(decoding: plain, as: UTF8.self)
            if pieces[index + 1].first == UInt8(ascii: ":") {
                key = text
            } else {
                values[key, default: []].append(text)
            }
        }
        return values
    }
}

/// The `_SUCCESS` object of batch output in a bucket, whose replacement commits the output.
package struct BucketManifest: Equatable, Sendable {
    private static let start = #"{"format":"weir-bucket-1","#

    var run: String

    /// The name that all runs of a job on a cluster share, or an empty text.
    var job: String

    /// All part files of the output, including those of earlier runs.
    var files: [String]

    /// The objects that the commit replaced, which may not have been removed yet.
    var replaced: [String]
    var shape = TextShape()

    /// Returns whether the content of a `_SUCCESS` object is meant to be a manifest.
    static func isManifest(_ bytes: [UInt8]) -> Bool { bytes.starts(with: self.start.utf8) }

    package var bytes: [UInt8] {
        let head = #""run":\#(QuotedTexts.quoted(self.run)),"job":\#(QuotedTexts.quoted(self.job)),"#
        let files = self.files.map { #"{"name":\#(QuotedTexts.quoted($0))}"# }.joined(separator: ",")
        let lists = #""parts":\#(self.files.count),"files":[\#(files)],"replaced":\#(QuotedTexts.list(self.replaced))"#
        return Array("\(Self.start)\(head)\(self.shape.member)\(lists)}\n".utf8)
    }
}

extension BucketManifest {
    package init?(_ bytes: [UInt8]) {
        guard let values = QuotedTexts.values(in: bytes), let run = values["run"]?.first, let job = values["job"]?.first
        else { return nil }
        self.init(run: run, job: job, files: values["name"] ?? [], replaced: values["replaced"] ?? [])
        self.shape = TextShape(text: values["text"]?.first ?? "")
        guard self.bytes == bytes else { return nil }
    }
}

/// The object `_weir/owner`, which a run replaces conditionally before each commit or cleanup.
package struct BucketOwner: Equatable, Sendable {
    static let name = "_weir/owner"

    /// The maximum number of ``runs``, beyond which the leftovers of the oldest are no longer removed.
    static let runLimit = 1_000

    /// The number of changes, which gives each version another tag.
    var version: Int64 = 0

    /// The newest checkpoint whose output a stream has started to publish, and the version at which its run began.
    var (checkpoint, committer): (Int64, Int64) = (0, 0)

    /// Whether all output of that checkpoint has been published.
    var isSettled = false

    /// Whether a stream is running, or has a checkpoint that may name uploads.
    var isStreaming = false

    /// The runs that may have left uploads or uncommitted objects, of which the last is the owner.
    var runs: [String] = []

    /// The uploads that must be completed, and the objects that must then be removed, to finish a merge.
    var (merged, obsolete): ([String], [String]) = ([], [])

    init() {}

    package init?(_ bytes: [UInt8]) {
        guard let values = QuotedTexts.values(in: bytes) else { return nil }
        func number(_ key: String) -> Int64 { values[key]?.first.flatMap { Int64($0) } ?? 0 }
        (self.version, self.checkpoint, self.committer) = (number("version"), number("checkpoint"), number("committer"))
        (self.isSettled, self.isStreaming) = (values["settled"] == ["true"], values["streaming"] == ["true"])
        (self.runs, self.merged, self.obsolete) = (
            values["runs"] ?? [], values["merged"] ?? [], values["obsolete"] ?? []
        )
        guard self.bytes == bytes, (0..<1 << 62).contains(self.version) else { return nil }
    }

    package var bytes: [UInt8] {
        let numbers =
            #""version":"\#(self.version)","checkpoint":"\#(self.checkpoint)","committer":"\#(self.committer)""#
        let flags = #""settled":"\#(self.isSettled)","streaming":"\#(self.isStreaming)""#
        let merge = #""merged":\#(QuotedTexts.list(self.merged)),"obsolete":\#(QuotedTexts.list(self.obsolete))"#
        return Array("{\(numbers),\(flags),\"runs\":\(QuotedTexts.list(self.runs)),\(merge)}\n".utf8)
    }
}

/// The uploads of one writer, as a checkpoint or a finished part records them.
package struct BucketToken: Equatable, Sendable {
    var checkpoint: Int64 = 0

    /// The version of the owner object at which the writer's run began.
    var committer: Int64 = 0
    var uploads: [ObjectUpload]

    package var text: String {
        let uploads = QuotedTexts.list(self.uploads.map(\.token))
        return #"{"checkpoint":"\#(self.checkpoint)","committer":"\#(self.committer)","uploads":\#(uploads)}"#
    }
}

extension BucketToken {
    package init?(_ text: String) {
        guard let values = QuotedTexts.values(in: Array((text + "\n").utf8)) else { return nil }
        func number(_ key: String) -> Int64 { values[key]?.first.flatMap { Int64($0) } ?? 0 }
        let uploads = (values["uploads"] ?? []).compactMap { ObjectUpload(token: $0) }
        self.init(checkpoint: number("checkpoint"), committer: number("committer"), uploads: uploads)
        guard self.text == text else { return nil }
    }
}
