import ConnectorKit
import CoreTypes
import ObjectStorage
import Testing

@testable import FilesConnector

@Suite struct RemoteInputTests {
    private static func input(_ key: String, _ store: MemoryStore, isRecursive: Bool? = nil) throws -> RemoteInput {
        RemoteInput([try #require(ObjectURL("s3://b/" + key))], isRecursive: isRecursive, stores: store)
    }

    @Test(arguments: [true, false])
    func `a pattern selects the same files in a bucket as in a directory`(isRecursive: Bool) throws {
        let (directory, store) = (TemporaryDirectory(), MemoryStore())
        for folder in ["", "a/", "ab/", "a/a/", "a/_h/", "_h/a/", "a/ab/a/", "c[1]/"] {
            for key in ["x.txt", "ay", "_x"].map({ folder + $0 }) {
                try directory.write("text", to: key)
                _ = try store.put(key, [1], if: .always).wait()
            }
        }
        let names = ["a", "a*", "*", "**", "_*", "*.txt", "x.txt", "[a]?"]
        let pairs = names.flatMap { first in names.map { "\(first)/\($0)" } }

        for pattern in ["", "a/", "c[1]", "c[1]/ay"] + names + pairs + pairs.map({ "**/" + $0 }) {
            let local = try FileFinder.present([directory.file(pattern)], isRecursive: isRecursive)
            let remote = try Self.input(pattern, store, isRecursive: isRecursive).list()

            #expect(
                remote.map { $0.path.dropFirst(7) }
                    == local.map { $0.path.dropFirst(directory.path.count + 1) }.sorted(),
                "\(pattern)"
            )
        }
    }

    @Test func `empty objects that mark folders are not files`() throws {
        let store = MemoryStore()
        for key in ["t", "t/", "t/d", "t/d_$folder$", "t/d/a", "t//b"] {
            _ = try store.put(key, [], if: .always).wait()
        }

        #expect(try Self.input("t", store).list().map(\.path) == ["s3://b/t//b", "s3://b/t/d/a"])
    }

    @Test(arguments: [1 << 20, 64 << 20] as [Int64])
    func `a scan fetches each byte about once and stays within its budget`(splitBytes: Int64) throws {
        let (store, budget) = (MemoryStore(), 4 << 20)
        let content = Array((0..<6_000).map { "\($0)" + String(repeating: "x", count: 4_000) + "\n" }.joined().utf8)
        _ = try store.put("a", content, if: .always).wait()
        let source = FilesSource(patterns: [], isRecursive: nil, remote: try Self.input("a", store))
        let (framing, block) = (Framing.lines(lengthLimit: 1 << 20), SourceBlock(capacity: 256 << 10))
        var (read, ahead) = ([UInt8](), 0)

        try ReadAhead(byteLimit: budget).visit(source.enumerateSplits(framing: framing, targetBytes: splitBytes)) {
            split in
            let reader = try source.makeReader(for: split, framing: framing)
            while try reader.poll(into: block) == .block {
                unsafe read.append(contentsOf: UnsafeRawBufferPointer(start: block.base, count: block.count))
                ahead = max(ahead, Int(store.readByteCount) - read.count)
            }
        }

        let isEqual = String(decoding: read, as: UTF8.self) == String(decoding: content, as: UTF8.self)
        #expect(isEqual)
        #expect((budget / 4...budget).contains(ahead))
        #expect(Int(store.readByteCount) <= content.count + 1 << 20)
        #expect(store.requestCount < 32)
    }

    @Test func `the name of a followed object in a checkpoint does not change`() {
        let bookmark = ObjectBookmark(state: .done, path: "s3://b/é %.csv", version: "7:\"ab\"")
        let name = "object:done:7%3a\"ab\":s3%3a//b/%c3%a9%20%25.csv"

        #expect(bookmark.name == name)
        #expect(ObjectBookmark(name: name) == bookmark)
    }

    @Test func `a stored fingerprint recognises the text however it was fetched`() throws {
        let text = Array((0..<2_000).map { "line \($0)\n" }.joined().utf8)
        var content = ObjectContent()
        content.add(Array(text[..<9_001]), at: 0)
        let start: Int64 = ObjectContent.start(forResumingAt: 8_990)
        content.add(Array(text[Int(start)...]), at: start)
        let bookmark = ObjectBookmark(state: .done, path: "s3://b/a", version: "7:a", position: 5, content: content)
        var edited: [UInt8] = text
        edited[9_000] += 1

        let stored = try #require(ObjectBookmark(name: bookmark.name)?.content)
        let relations = try [text + [0x41], edited, Array("other\n".utf8)].map { other in
            try stored.relation(checksMiddle: true) { Array(other.dropFirst(Int($0)).prefix($1)) }
        }

        #expect(relations == [.continues, .repeats, .differs])
    }
}
