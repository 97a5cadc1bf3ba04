import ConnectorKit
import CoreTypes
import ObjectStorage
import SeedKit
import Testing

@testable import FilesConnector

/// A store that loses requests and replies, and lets other runs proceed while a request is delayed.
// SAFETY: a history runs on one thread.
private final class History: ObjectStore, ObjectStores, @unchecked Sendable {
    typealias Step = () throws -> Void

    /// A process, which is killed or aborts its sink if one of its steps fails.
    final class Run {
        var steps: [Step] = []
        var abort: () -> Void = {}
        var isBusy = false
    }

    let base = MemoryStore()
    var hasFaults = true
    var makeRun: () throws -> Run = { Run() }
    var check: () throws -> Void = {}
    private var random: SplitMix64
    private var runs: [Run] = []
    private var stepsLeft = 70
    private var nameCount = 0

    init(seed: UInt64) { self.random = SplitMix64(seed: seed) }

    func chance(_ count: UInt64) -> Bool { self.random.next() % count == 0 }

    func newName() -> String {
        self.nameCount += 1
        return "r" + BucketName.padded(self.nameCount, to: 19)
    }

    func folder() throws -> BucketFolder { try #require(try BucketFolder("s3://lake/out", in: self)) }

    /// Plays random steps, and then one run without faults.
    func play() throws {
        _ = try self.base.put("out2/part-00000", [], if: .always).wait()
        while self.stepsLeft > 0 { try self.step() }
        self.hasFaults = false
        for step in try self.makeRun().steps { try step() }
        #expect(try self.base.head("out2/part-00000").wait() != nil)
    }

    private func step() throws {
        guard self.stepsLeft > 0 else { return }
        self.stepsLeft -= 1
        let ready = self.runs.filter { !$0.isBusy && !$0.steps.isEmpty }
        guard let run = self.chance(4) ? ready.first : ready.last, !self.chance(12) else {
            return self.runs.append(try self.makeRun())
        }
        run.isBusy = true
        defer { run.isBusy = false }
        let step = run.steps.removeFirst()
        do { try step() } catch {
            run.steps = []
            if self.chance(2) { run.abort() }
        }
    }

    private func send<Value>(isVisible: Bool = false, _ request: () -> Pending<Value>) -> Pending<Value> {
        let lost = Pending<Value>()
        lost.finish(.failure(ConnectorError(.external, retry: .never, "the connection was lost")))
        do {
            if self.hasFaults, self.chance(25) { while !self.chance(6) { try self.step() } }
            if self.hasFaults, self.chance(90) { return lost }
            let reply = request()
            if isVisible { try self.check() }
            guard self.hasFaults, self.chance(30) else { return reply }
            if self.chance(2) { return lost }
            while !self.chance(3) { try self.step() }
            return self.send(isVisible: isVisible, request)
        } catch {
            Issue.record(error)
            return lost
        }
    }

    /// Returns the rows, which are single bytes, that Weir reads, or that a program without manifests reads.
    func rows(usesManifest: Bool) throws -> [UInt8] {
        var objects = try self.base.listAll(prefix: "out/").objects.filter { !$0.key.hasPrefix("out/_") }
        if usesManifest { objects = try CommittedObjects.select(in: self.base, noting: { _ in }, from: { objects }) }
        return try objects.flatMap { try self.base.get($0.key, bytesLimit: 999).wait()?.bytes ?? [] }.sorted()
    }

    var problem: String? { nil }
    func name(of key: String) -> String { key }
    func store(for url: ObjectURL) -> any ObjectStore { self }
    func adding(_ settings: [String: String], defaults: [String: String]) -> any ObjectStores { self }
    func send(_ request: ServiceRequest) -> Pending<ServiceResponse> { self.base.send(request) }
    func head(_ key: String) -> Pending<ObjectVersion?> { self.send { self.base.head(key) } }
    func remove(_ key: String) -> Pending<Void> { self.send(isVisible: true) { self.base.remove(key) } }
    func startUpload(_ key: String) -> Pending<ObjectUpload> { self.send { self.base.startUpload(key) } }
    func abort(_ upload: ObjectUpload) -> Pending<Void> { self.send { self.base.abort(upload) } }
    func uploads(prefix: String) -> Pending<[ObjectUpload]> { self.send { self.base.uploads(prefix: prefix) } }

    func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage> {
        self.send { self.base.list(prefix: prefix, isRecursive: isRecursive, after: token) }
    }

    func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes> {
        self.send { self.base.read(object, range: range) }
    }

    func get(_ key: String, bytesLimit: Int) -> Pending<StoredObject?> {
        self.send { self.base.get(key, bytesLimit: bytesLimit) }
    }

    func put(_ key: String, _ bytes: [UInt8], if condition: WriteCondition) -> Pending<ObjectVersion> {
        self.send(isVisible: key.hasSuffix("_SUCCESS")) { self.base.put(key, bytes, if: condition) }
    }

    func putPart(_ number: Int, of upload: ObjectUpload, _ bytes: [UInt8]) -> Pending<String> {
        self.send { self.base.putPart(number, of: upload, bytes) }
    }

    func complete(_ upload: ObjectUpload, if condition: WriteCondition) -> Pending<Void> {
        self.send(isVisible: true) { self.base.complete(upload, if: condition) }
    }
}

/// The checkpoints of a stream, which only its newest run can add to, as on a cluster.
private final class StreamModel {
    private struct Stopped: Error {}

    private(set) var stored = (number: Int64(0), rowCount: UInt8(0), tokens: [String]())
    private var newestRun = ""

    func makeRun(in history: History) throws -> History.Run {
        let (run, name) = (History.Run(), history.newName())
        let options = PathSinkOptions(rollAfter: history.chance(2) ? nil : .seconds(history.chance(2) ? 0 : 86_400))
        let sink = BucketStreamSink(try history.folder(), options: options, run: name)
        var own = self.stored
        func start() throws {
            guard own.number > 0 else { return try sink.prepareStream() }
            guard try sink.newestEpoch(besides: own.tokens) ?? 0 <= own.number else { throw Stopped() }
            try sink.resumeStream(keeping: own.tokens)
            try sink.commitEpoch(own.tokens)
        }
        func takeCheckpoint() throws {
            (own.number, own.tokens) = (own.number + 1, [])
            for subtask in 0..<2 where !history.chance(3) {
                var spool = FolderSpool()
                unsafe [own.rowCount].withUnsafeBytes { unsafe spool.append($0, to: "") }
                own.rowCount += 1
                own.tokens.append(try sink.token(for: sink.upload(spool, of: subtask), checkpoint: own.number))
            }
            guard self.newestRun == name else { throw Stopped() }
            self.stored = own
        }
        func commit() throws { try sink.commitEpoch(own.tokens) }
        func end() throws {
            if history.hasFaults, history.chance(2) { sink.abortStream() } else { try sink.endStream() }
        }
        self.newestRun = name
        run.steps = [start, takeCheckpoint, commit, takeCheckpoint, commit, takeCheckpoint, commit, end]
        run.abort = { sink.abortStream() }
        return run
    }
}

@Suite struct BucketModelTests {
    @Test(arguments: Seeds.first(40))
    func `a stream publishes each checkpointed row once despite kills, lost replies and zombies`(seed: UInt64) throws {
        let (history, model) = (History(seed: seed), StreamModel())
        var seen: Set<UInt8> = []
        history.makeRun = { try model.makeRun(in: history) }
        history.check = {
            let rows = try history.rows(usesManifest: false)
            #expect(Set(rows).count == rows.count && seen.isSubset(of: rows))
            #expect(rows.allSatisfy { $0 < model.stored.rowCount })
            seen = Set(rows)
        }

        try history.play()

        #expect(try history.rows(usesManifest: true) == Array(0..<model.stored.rowCount))
    }

    @Test(arguments: Seeds.first(12))
    func `readers see whole batch commits despite kills, lost replies and zombies`(seed: UInt64) throws {
        let history = History(seed: seed)
        var jobs: [String: (rows: [UInt8], appends: Bool)] = [:]
        var (expected, committed) = ([UInt8](), [String]())
        history.makeRun = {
            let (run, name, appends) = (History.Run(), history.newName(), history.chance(2))
            let rows = [UInt8(2 * jobs.count), UInt8(2 * jobs.count + 1)]
            let options = PathSinkOptions(replacesOutput: !appends, update: appends ? .append(superseding: []) : nil)
            let sink = BucketSink(try history.folder(), options: options, run: name)
            var parts: [SinkPart] = []
            func write() throws {
                for (partition, row) in rows.enumerated() {
                    let writer = try sink.makeWriter(partition: partition, attempt: 0, contentType: .bytes)
                    try writer.write(all: [row])
                    parts.append(try writer.finish())
                }
            }
            func commit() throws {
                for _ in 0..<(history.hasFaults ? 1 : 2) { try sink.commit(parts) }
                #expect(committed.contains(name))
            }
            jobs[name] = (rows, appends)
            (run.steps, run.abort) = ([{ try sink.prepare() }, write, commit], { sink.abort() })
            return run
        }
        history.check = {
            if let run = try history.base.manifest(of: "out/").manifest?.run, run != committed.last {
                let job = try #require(jobs[run])
                expected = ((job.appends ? expected : []) + job.rows).sorted()
                committed.append(run)
            }
            let rows = try history.rows(usesManifest: true)
            #expect(rows == expected)
        }

        try history.play()

        #expect(try history.rows(usesManifest: false) == expected)
    }

    @Test func `an append is withdrawn if another output of its job fails`() throws {
        let history = History(seed: 0)
        history.hasFaults = false
        let sinks = try [UInt8(1), 2].map { row in
            let sink = BucketSink(try history.folder(), options: PathSinkOptions(update: .append(superseding: [])))
            try sink.prepare()
            let writer = try sink.makeWriter(partition: 0, attempt: 0, contentType: .bytes)
            try writer.write(all: [row])
            try sink.commit([writer.finish()])
            return sink
        }

        sinks[1].abort()

        #expect(try history.rows(usesManifest: true) == [1])
        #expect(try history.rows(usesManifest: false) == [1])
    }

    @Test func `a clean-up aborts the late upload of a superseded stream, and no other`() throws {
        let history = History(seed: 0)
        history.hasFaults = false
        let (superseded, owner) = (BucketName.newRun(isStream: true), BucketName.newRun(isStream: true))
        var fence = BucketFence(try history.folder(), run: owner)
        try fence.take { _ in }
        let kept = ["out/other/part-00000-\(superseded)-00000001", "out/part-00000-\(owner)-00000001"]
        for key in kept + ["out/part-00000-\(superseded)-00000001"] { _ = try history.startUpload(key).wait() }

        try history.folder().abortUploads(of: [history.newName()])

        #expect(try history.uploads(prefix: "out/").wait().map(\.key).sorted() == kept)
    }

    @Test func `a manifest keeps any name, and no truncated one is accepted`() {
        let manifest = BucketManifest(run: "r", job: "", files: ["a\"\\\n é+%/part-0", "name"], replaced: [":", "]}"])

        let bytes = manifest.bytes

        #expect(BucketManifest(bytes) == manifest)
        #expect(bytes.indices.allSatisfy { BucketManifest(Array(bytes[..<$0])) == nil })
    }
}
