package import Environment
internal import Platform

/// What a job of a cluster has written to a directory, line by line, for who asks over HTTP.
///
/// Parts appear as a whole, so that a stream's output can be read on where it ended.
package struct JobOutput: Sendable {
    /// Some lines, without their ends.
    package struct Page: Sendable {
        package internal(set) var lines: [String]

        /// Where the next begins, which may have nothing yet.
        package internal(set) var next: Place

        package init(lines: [String] = [], next: Place) {
            self.lines = lines
            self.next = next
        }
    }

    /// Behind what was read.
    package struct Place: Hashable, Sendable {
        /// The name of a file; empty: before the first.
        var part = ""
        var offset: Int64 = 0

        package init() {}

        /// As ``text`` has it; nil for anything else.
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

    /// What is read at a time, and what a longer line may take.
    private static let pageBytes = 256 << 10
    private static let lineBytesLimit = 16 << 20

    /// Enough for what `_SUCCESS` says before it names the files.
    private static let summaryBytes = 256

    private let directory: String
    private let disk: any Disk

    package init(directory: String, disk: any Disk = LocalDisk()) {
        self.directory = directory
        self.disk = disk
    }

    /// Whether the directory holds the output of a batch job that wrote so many bytes: another node may have something else there.
    package func holds(bytes: Int64) -> Bool { self.summary.contains("\"bytes\":\(bytes),\"files\"") }

    /// Whether one of these runs has written what is there; they are named by the tickets of their sinks.
    package func isOf(_ runs: Set<String>) -> Bool {
        guard !runs.isEmpty else { return false }
        let summary = self.summary
        return runs.contains { summary.hasPrefix("{\"run\":\"\($0)\"") }
    }

    /// The beginning of what says that the output is complete; empty where nothing does.
    private var summary: String {
        guard let file = try? self.disk.openFile("\(self.directory)/_SUCCESS"),
            let text = try? file.bytes(at: 0, count: Self.summaryBytes)
        else { return "" }
        return String(decoding: text, as: UTF8.self)
    }

    /// The lines from a place on; blocks the calling thread.
    ///
    /// - Throws: Nothing can be read there.
    package func page(from place: Place) throws(EnvironmentError) -> Page {
        var page = Page(next: place)
        let parts = try self.disk.list(self.directory).filter { $0.hasPrefix(Self.partPrefix) && $0 >= place.part }
        for part in parts where page.lines.isEmpty {
            if part != page.next.part { page.next = Place(part: part) }
            try self.read(&page)
        }
        return page
    }

    /// Adds whole lines of the part at which the page is; the last of a file may lack its end.
    private func read(_ page: inout Page) throws(EnvironmentError) {
        let file = try self.disk.openFile("\(self.directory)/\(page.next.part)")
        let size = try file.size
        var byteCount = Self.pageBytes
        while page.next.offset < size {
            let bytes = try file.bytes(at: page.next.offset, count: byteCount)
            let isEnd = page.next.offset + Int64(bytes.count) >= size
            guard let end = isEnd ? bytes.count : bytes.lastIndex(of: UInt8(ascii: "\n")).map({ $0 + 1 }) else {
                guard byteCount < Self.lineBytesLimit else {
                    throw EnvironmentError(
                        "read '\(file.path)'",
                        reason: .other(code: 0),
                        detail: "a line of it has more than \(Self.lineBytesLimit) bytes"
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

extension DiskFile {
    /// Fewer where the file ends.
    fileprivate func bytes(at offset: Int64, count: Int) throws(EnvironmentError) -> [UInt8] {
        var problem: EnvironmentError?
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, found in
            do throws(EnvironmentError) {
                found = try unsafe self.read(at: offset, into: UnsafeMutableRawBufferPointer(buffer))
            } catch {
                problem = error
            }
        }
        if let problem { throw problem }
        return bytes
    }
}
