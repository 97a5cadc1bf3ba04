import CoreTypes
import ArgumentParser
import ConnectorCatalog
import ConnectorKit
import Environment
import Platform

/// A topic of the development broker, and the file whose lines are loaded into it.
struct TopicFill: Hashable, Sendable {
    let topic: String
    let path: String

    /// The maximum length of a line, and thus of a record.
    private static let lineBytesLimit = 1 << 20
    private static let chunkBytes = 256 << 10

    /// Parses `topic=file`.
    static func parse(_ text: String) throws -> TopicFill {
        let parts = text.split(separator: "=", maxSplits: 1)
        guard parts.count == 2 else { throw ValidationError("specify a topic and a file, as in clicks=events.jsonl") }
        return TopicFill(topic: String(parts[0]), path: String(parts[1]))
    }

    /// Adds each line of the file to the topic and returns the number of records.
    func perform(_ run: DevelopmentRun) throws(ConnectorError) -> Int64 {
        var cutter = LineCutter(lineBytesLimit: Self.lineBytesLimit)
        var count: Int64 = 0
        var bytes: Int64 = 0
        do {
            let file = try LocalDisk().openFile(self.path)
            let size = try file.size
            guard size <= DevelopmentRun.topicBytesLimit else {
                let limit = Quantity.bytes(DevelopmentRun.topicBytesLimit)
                throw self.failure(
                    "its size is \(Quantity.bytes(size)), and the development broker holds at most \(limit) per topic; "
                        + "use only part of the file"
                )
            }
            let block = OutputBlock()
            while bytes < size {
                var chunk = [UInt8](repeating: 0, count: Self.chunkBytes)
                let result = unsafe chunk.withUnsafeMutableBytes { buffer in
                    Result { () throws(EnvironmentError) in try unsafe file.read(at: bytes, into: buffer) }
                }
                let readCount = try result.get()
                guard readCount > 0 else { break }
                bytes += Int64(readCount)
                guard cutter.add(chunk.prefix(readCount), isLast: bytes >= size, to: block) else {
                    throw self.failure(
                        "a line is longer than \(Quantity.bytes(Int64(Self.lineBytesLimit))); shorten it"
                    )
                }
                count += Int64(block.count)
                guard run.add(block, to: self.topic) else {
                    throw self.failure("the development broker cannot hold so many records; use only part of the file")
                }
                block.removeAll()
            }
        } catch let error as ConnectorError {
            throw error
        } catch {
            throw ConnectorError(.user, retry: .never, "cannot fill topic \(self.topic) from '\(self.path)': \(error)")
        }
        return count
    }

    private func failure(_ reason: String) -> ConnectorError {
        ConnectorError(.user, retry: .never, "cannot fill topic \(self.topic) from '\(self.path)': \(reason)")
    }
}

/// A splitter that turns chunks of bytes into lines without their line endings.
struct LineCutter {
    let lineBytesLimit: Int
    private var rest: [UInt8] = []

    init(lineBytesLimit: Int) {
        self.lineBytesLimit = lineBytesLimit
    }

    /// Adds the complete lines to `block`, and also the remainder if this is the last chunk.
    ///
    /// Empty lines are skipped.
    ///
    /// - Returns: False if a line is too long.
    mutating func add(_ chunk: ArraySlice<UInt8>, isLast: Bool, to block: OutputBlock) -> Bool {
        self.rest += chunk
        var start = 0
        while let end = self.rest[start...].firstIndex(of: UInt8(ascii: "\n")) {
            self.append(start..<end, to: block)
            start = end + 1
        }
        if isLast { self.append(start..<self.rest.count, to: block) }
        self.rest.removeFirst(isLast ? self.rest.count : start)
        return self.rest.count <= self.lineBytesLimit
    }

    private func append(_ range: Range<Int>, to block: OutputBlock) {
        let line = self.rest[range].last == UInt8(ascii: "\r") ? self.rest[range].dropLast() : self.rest[range]
        guard !line.isEmpty else { return }
        unsafe line.withUnsafeBytes { unsafe block.append(key: nil, value: $0, timestamp: nil) }
    }
}
