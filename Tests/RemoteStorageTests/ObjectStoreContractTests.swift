import ConnectorKit
import Foundation
import ObjectStorage
import Platform
import Testing

@testable import RemoteStorage

extension RemoteStores {
    /// Creates stores that see no variable of this process, and never look for a metadata service.
    convenience init(endpoint: String, _ settings: [String: String] = [:]) {
        let login = [
            "s3.endpoint": endpoint, "s3.access-key-id": "weirtestkey", "s3.secret-access-key": "weirtestsecret",
        ]
        let environment = AWSEnvironment { $0 == "AWS_EC2_METADATA_DISABLED" ? "true" : nil }
        self.init(S3Parameters(login.merging(settings) { $1 }), environment, isRestricted: false, board: RetryBoard())
    }

    func store(_ url: String) throws -> any ObjectStore { try self.store(for: #require(ObjectURL(url))) }
}

extension Pending {
    /// The error with which the operation ends, if any.
    var error: ConnectorError? {
        do { _ = try self.wait() } catch { return error }
        return nil
    }
}

@Suite struct ObjectStoreContractTests {
    enum Kind: CaseIterable { case memory, local, s3, faultyS3 }

    /// The bucket and its two endpoints, or no words if SeaweedFS is not installed.
    ///
    /// The server and the proxy run until this process exits and so closes the pipe.
    private static let server: (words: [String], input: Pipe) = {
        let script = """
            import random, sys, unittest, s3server
            try: bucket = s3server.bucket()
            except unittest.SkipTest: sys.exit(print())
            with s3server.FaultProxy(bucket.server.endpoint) as proxy:
                chance = random.Random(1)
                proxy.rule = lambda _: chance.choice(["throttle", "reset", "cut", "lose", "lose"] + 12 * [None])
                print(bucket.name, bucket.server.endpoint, proxy.endpoint, flush=True)
                sys.stdin.read()
            """
        let (process, input, output) = (Process(), Pipe(), Pipe())
        (process.executableURL, process.arguments) = (
            URL(filePath: "/usr/bin/env"), ["python3", "-B", "-E", "-c", script]
        )
        process.currentDirectoryURL = URL(filePath: #filePath).appending(path: "../../../scripts").standardized
        (process.standardInput, process.standardOutput) = (input, output)
        let line = (try? process.run()).map { output.fileHandleForReading.availableData } ?? Data()
        #expect(!line.isEmpty, "the S3 server did not start")
        return (String(decoding: line, as: UTF8.self).split(whereSeparator: \.isWhitespace).map { String($0) }, input)
    }()

    private func withStore(_ kind: Kind, _ body: (any ObjectStore, _ prefix: String) throws -> Void) throws {
        let prefix = "weir-\(ObjectUpload.randomText())/"
        switch kind {
        case .memory: try body(MemoryStore(), prefix)
        case .local:
            let folder = FileManager.default.temporaryDirectory.path + "/" + prefix
            defer { try? FileManager.default.removeItem(atPath: folder) }
            try body(LocalStore(), folder)
        case .s3, .faultyS3:
            let words = Self.server.words
            guard !words.isEmpty else { try Test.cancel("SeaweedFS is not installed; run scripts/setup --s3") }
            try body(RemoteStores(endpoint: words[kind == .s3 ? 1 : 2]).store("s3://\(words[0])"), prefix)
        }
    }

    @Test(arguments: Kind.allCases) func `unusual keys are listed and read as they were written`(_ kind: Kind) throws {
        try self.withStore(kind) { store, prefix in
            let keys = ["a b+c/%41 +", "e\u{301}", "out/x", "out2/x", "t=1:2@^&<'$(*)?#;", "\u{E9}"].map { prefix + $0 }
            for write in keys.map({ store.put($0, Array($0.utf8), if: .absent) }) { _ = try write.wait() }

            let listed = try store.listAll(prefix: prefix).objects
            let contents = try listed.map { store.read($0, range: 0..<$0.byteCount) }.map { try $0.wait().array }
            let top = try store.listAll(prefix: prefix, isRecursive: false)

            #expect(contents == keys.map { Array($0.utf8) })
            #expect(top.objects.count == 3 && top.folders == ["a b+c/", "out/", "out2/"].map { prefix + $0 })
            #expect(try store.listAll(prefix: prefix + "out/").objects.map(\.key) == [keys[2]])
            #expect(try store.listAll(prefix: prefix + "a b+").objects.map(\.key) == [keys[0]])
            #expect(try store.head(prefix + "out").wait() == nil)
        }
    }

    @Test(arguments: Kind.allCases) func `ranges are exact until the object is replaced`(_ kind: Kind) throws {
        try self.withStore(kind) { store, prefix in
            let bytes = Array(repeatElement(Array(0..<UInt8(251)), count: 1_200).joined())
            let version = try store.put(prefix + "a", bytes, if: .always).wait()

            for range in [0..<1, 7..<7, 5..<300_000, 300_001..<301_200] {
                #expect(
                    try store.read(version, range: Int64(range.lowerBound)..<Int64(range.upperBound)).wait().array[...]
                        == bytes[range]
                )
            }
            #expect(store.read(version, range: 0..<301_201).error != nil)
            #expect(store.get(version.key, bytesLimit: 10).error?.message.contains("larger than") == true)
            _ = try store.put(version.key, [1] + bytes.dropFirst(), if: .always).wait()
            #expect(store.read(version, range: 0..<1).error?.objectFailure == .changed)
            for _ in 0..<2 { try store.remove(version.key).wait() }
            #expect(store.read(version, range: 0..<1).error?.objectFailure != nil)
            #expect(try store.get(version.key, bytesLimit: 10).wait() == nil)
        }
    }

    @Test(arguments: Kind.allCases) func `exactly one conditional write wins`(_ kind: Kind) throws {
        try self.withStore(kind) { store, prefix in
            #expect(store.put(prefix + "a", [], if: .matching(tag: "0")).error?.objectFailure == .conflict)
            let empty = try store.put(prefix + "a", [], if: .absent).wait()

            let errors = (0..<4).map { store.put(empty.key, [$0], if: .matching(tag: empty.tag)) }.map(\.error)

            let winner = try #require(errors.firstIndex { $0 == nil })
            #expect(errors.count { $0?.objectFailure == .conflict } == 3)
            #expect(store.put(empty.key, [UInt8(winner)], if: .absent).error?.objectFailure == .conflict)
            #expect(try store.get(empty.key, bytesLimit: 1).wait()?.bytes == [UInt8(winner)])
        }
    }

    @Test(arguments: Kind.allCases) func `an upload is invisible until it is completed, which can be repeated`(
        _ kind: Kind
    ) throws {
        try self.withStore(kind) { store, prefix in
            let first = [UInt8](repeating: 9, count: kind == .s3 ? 5 << 20 : 5)
            let uploads = try [kind == .faultyS3 ? [first + [1]] : [first, [1]], [[2]]].map { parts in
                var upload = try store.startUpload(prefix + "a +%41").wait()
                for part in parts {
                    upload.parts.append(try store.putPart(upload.parts.count + 1, of: upload, part).wait())
                }
                return try #require(ObjectUpload(token: upload.token))
            }
            #expect(try store.listAll(prefix: prefix).objects.isEmpty)

            for _ in 0..<2 { try store.complete(uploads[0], if: .absent).wait() }

            #expect(store.complete(uploads[1], if: .absent).error?.objectFailure == .conflict)
            let open = try store.uploads(prefix: prefix).wait()
            #expect(open.contains { $0.id == uploads[1].id && $0.key == uploads[1].key })
            for upload in open + uploads { try store.abort(upload).wait() }
            #expect(store.complete(uploads[1], if: .always).error?.objectFailure == .missing)
            #expect(try store.uploads(prefix: prefix).wait().isEmpty)
            let version = try #require(try store.head(uploads[0].key).wait())
            #expect(try store.read(version, range: Int64(first.count - 1)..<version.byteCount).wait().array == [9, 1])
        }
    }
}
