package import Environment
internal import Platform

/// A line-by-line reader of a cluster job's output directory, for the HTTP API.
///
/// Part files appear atomically, so a client can resume reading a stream's output where it stopped.
package struct JobOutput: Sendable {
    /// A page of lines, without their line terminators.
    package struct Page: Sendable {
        package internal(set) var lines: [String]

        /// The start position of the next page.
        ///
        /// There may be no data at that position yet.
        package internal(set) var next: Place

        package init(lines: [String] = [], next: Place) {
            self.lines = lines
            self.next = next
        }
    }

    /// A read position in the output.
    package struct Place: Hashable, Sendable {
        /// The name of the current part file, or an empty string if reading has not started.
        var part = ""
        var offset: Int64 = 0

        package init() {}

        /// Parses a position in the format of ``text``, or returns nil if the string is malformed.
        package init?(_ text: String) {
            let words = text.split(separator: ":", omittingEmptySubsequences: false)
            guard words.count == 2, let offset = Int64(words[1]), offset >= 0, !words[0].contains("/") else {
                return nil
            }
            self.part = String(words[0])
            self.offset = offset
        }

        package var text: String { "\(self.part):\(self.offset)" }
    }

    private static let partPrefix = "part-"

    /// The number of bytes to read at a time.
    ///
    /// The read is extended for a longer line, up to `lineBytesLimit`.
    private static let pageBytes = 256 << 10
    private static let lineBytesLimit = 16 << 20

    /// The number of bytes to read from `_SUCCESS`, which is enough for the fields that precede its list of files.
    private static let summaryBytes = 1_024

    private let directory: String
    private let disk: any Disk

    package init(directory: String, disk: any Disk = LocalDisk()) {
        self.directory = directory
        self.disk = disk
    }

    /// Returns whether the directory holds the output of a batch job that wrote `bytes` bytes.
    ///
    /// The same path may hold different files on another node.
    package func holds(bytes: Int64) -> Bool { self.summary.contains("\"bytes\":\(bytes),\"files\"") }

    /// Returns whether one of the given runs, identified by their sink tickets, wrote the directory's contents.
    package func isOf(_ runs: Set<String>) -> Bool {
        guard !runs.isEmpty else { return false }
        let summary = self.summary
        return runs.contains { summary.hasPrefix("{\"run\":\"\($0)\"") }
    }

    /// Whether the path is a local directory.
    package var isDirectory: Bool { (try? self.disk.list(self.directory)) != nil }

    /// Whether the path is local, and nothing exists there on this machine.
    package var isMissing: Bool {
        !self.directory.contains("://") && !self.isDirectory && (try? self.disk.openFile(self.directory)) == nil
    }

    /// The start of the `_SUCCESS` file, which marks the output as complete, or an empty string if there is none.
    private var summary: String {
        guard let file = try? self.disk.openFile("\(self.directory)/_SUCCESS"),
            let text = try? file.read(at: 0, count: Self.summaryBytes)
        else { return "" }
        return String(decoding: text, as: UTF8.self)
    }

    /// Reads a page of lines from a position, blocking the calling thread.
    ///
    /// Throws an error if the directory or a part cannot be read.
    package func page(from place: Place) throws(EnvironmentError) -> Page {
        var page = Page(next: place)
        let parts = try self.disk.list(self.directory).filter { $0.hasPrefix(Self.partPrefix) && $0 >= place.part }
        for part in parts where page.lines.isEmpty {
            if part != page.next.part { page.next = Place(part: part) }
            try self.read(&page)
        }
        return page
    }

    /// Appends complete lines from the current part file to the page.
    ///
    /// The last line of a file may lack a terminator.
    private func read(_ page: inout Page) throws(EnvironmentError) {
        let file = try self.disk.openFile("\(self.directory)/\(page.next.part)")
        let size = try file.size
        var byteCount = Self.pageBytes
        while page.next.offset < size {
            let bytes = try file.read(at: page.next.offset, count: byteCount)
            let isEnd = page.next.offset + Int64(bytes.count) >= size
            guard let end = isEnd ? bytes.count : bytes.lastIndex(of: UInt8(ascii: "\n")).map({ $0 + 1 }) else {
                guard byteCount < Self.lineBytesLimit else {
                    throw EnvironmentError(
                        "read '\(file.path)'",
                        reason: .other(code: 0),
                        detail: "a line is longer than \(Self.lineBytesLimit) bytes"
                    )
                }
                byteCount *= 4
                continue
            }
            page.next.offset += Int64(end)
            let text = bytes[..<(bytes[end - 1] == UInt8(ascii: "\n") ? end - 1 : end)]
            page.lines = text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map {
                String(decoding: $0, as: UTF8.self)
            }
            return
        }
    }
}

extension JobOutput.Place {
    fileprivate init(part: String) { self.part = part }
}
