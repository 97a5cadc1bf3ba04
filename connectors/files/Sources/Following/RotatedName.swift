/// A file name, parsed to determine which log files it could have been rotated from.
struct RotatedName {
    /// A possible name of the original log file.
    struct Origin: Hashable {
        let name: String

        /// Whether the file is certainly a rotation of this log.
        ///
        /// It is false if the file could equally be a separate log, such as `worker-2.log` next to `worker.log`.
        let isCertain: Bool
    }

    /// The file name without its compression extension.
    let uncompressed: String
    let isCompressed: Bool

    /// The possible original log names, from which this name can be derived by adding a number or a date.
    private(set) var origins: [Origin] = []

    /// Whether the name ends in a number or a date, as `app.log.1` does.
    private(set) var hasSuffix = false

    private static let compressions = [".gz", ".bz2", ".xz", ".zst", ".lz4"]

    /// The minimum number of digits for a number to be treated as a date.
    private static let dateDigits = 8

    init(_ name: String) {
        let compression = Self.compressions.first { name.hasSuffix($0) }
        let bytes = Array(name.utf8.dropLast(compression?.utf8.count ?? 0))
        self.uncompressed = String(decoding: bytes, as: UTF8.self)
        self.isCompressed = compression != nil
        for start in Self.numberStarts(in: bytes[...]) {
            self.origins.append(Origin(name: String(decoding: bytes[..<start], as: UTF8.self), isCertain: true))
        }
        self.hasSuffix = !self.origins.isEmpty
        guard !self.hasSuffix, let dot = bytes.lastIndex(of: UInt8(ascii: ".")) else { return }
        for start in Self.numberStarts(in: bytes[..<dot]) {
            let isCertain = self.isCompressed || bytes[start..<dot].count(where: Self.isDigit) >= Self.dateDigits
            let origin = String(decoding: bytes[..<start] + bytes[dot...], as: UTF8.self)
            self.origins.append(Origin(name: origin, isCertain: isCertain))
        }
    }

    var isCertain: Bool { self.origins.contains(where: \.isCertain) }

    /// The name with each number replaced by `0`.
    ///
    /// All rotated files of a log share this pattern.
    var shape: [UInt8] {
        var shape: [UInt8] = []
        for byte in self.uncompressed.utf8 {
            let isNumber = Self.isDigit(byte)
            if !isNumber || shape.last != UInt8(ascii: "0") { shape.append(isNumber ? UInt8(ascii: "0") : byte) }
        }
        return shape
    }

    /// Returns whether this name could result from rotating or compressing a file called `name`.
    func derives(from name: String) -> Bool {
        self.isCompressed && self.uncompressed == name || self.origins.contains { $0.name == name }
    }

    /// Returns the index of each separator that is followed only by a number or a date.
    private static func numberStarts(in bytes: ArraySlice<UInt8>) -> [Int] {
        var starts: [Int] = []
        for index in bytes.indices.dropFirst().reversed() {
            let byte = bytes[index]
            if ".-_".utf8.contains(byte) {
                if index + 1 < bytes.endIndex, self.isDigit(bytes[index + 1]) { starts.append(index) }
            } else if !self.isDigit(byte), !":TZ".utf8.contains(byte) {
                break
            }
        }
        return starts
    }

    private static func isDigit(_ byte: UInt8) -> Bool { byte &- UInt8(ascii: "0") < 10 }
}

/// A path split at its last slash.
struct PathParts {
    /// The directory, which ends in a slash, or is empty for the working directory.
    let directory: String
    let name: String

    init(_ path: String) {
        // A slash and a combining mark after it would be one character.
        let bytes = path.utf8
        let start = bytes.lastIndex(of: UInt8(ascii: "/")).map { bytes.index(after: $0) } ?? bytes.startIndex
        self.directory = String(decoding: bytes[..<start], as: UTF8.self)
        self.name = String(decoding: bytes[start...], as: UTF8.self)
    }

    /// The name without its last extension.
    var stem: String { self.name.dropFirst().lastIndex(of: ".").map { String(self.name[..<$0]) } ?? self.name }

    /// The parent of ``directory``, or an empty string if the path does not include a parent.
    var parent: String { PathParts(String(self.directory.dropLast())).directory }
}
