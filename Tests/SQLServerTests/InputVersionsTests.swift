import CatalogCore
import CoreTypes
import JobsCore
import SeedKit
import Testing

/// A model of views that read one or two origins, each of which commits a version at a steady interval.
private struct Graph {
    struct View {
        var inputs: [Int] = []
        var freshness: Int64
        var work: Int64 = 0
        var core: InputVersions<Int>?
        var input = ViewInput(entries: [:])
        var commit: (at: Int64, version: SourceVersion)?
        var committed: [SourceVersion] = []

        var version: SourceVersion { self.input.version ?? SourceVersion(time: 0, until: 0) }
    }

    var views: [View] = []
    var now: Int64 = 1_000_000

    mutating func addOrigin(freshness: Int64) { self.views.append(View(freshness: freshness)) }

    mutating func addView(reading inputs: [Int], freshness: Int64, work: Int64) {
        let core = InputVersions<Int>(count: inputs.count, freshness: freshness, allowsSkew: false)
        self.views.append(View(inputs: inputs, freshness: freshness, work: work, core: core))
    }

    mutating func run(milliseconds: Int64, writes: Bool) {
        for _ in 0..<milliseconds / 50 {
            self.now += 50
            for index in self.views.indices { self.step(index, writes: writes) }
        }
    }

    private mutating func step(_ index: Int, writes: Bool) {
        let view = self.views[index]
        if let commit = view.commit, commit.at <= self.now { self.publish(commit.version, of: index) }
        guard var core = self.views[index].core else {
            guard writes, self.now >= (view.committed.last?.until ?? 0) + 30 * Int64(index + 1) else { return }
            self.views[index].input.advanceVersion(to: nil, at: self.now, freshness: view.freshness)
            return self.publish(self.views[index].version, of: index)
        }
        defer { self.views[index].core = core }
        guard self.views[index].commit == nil, !core.release(now: self.now).isEmpty else { return }
        let versions = core.current.compactMap { $0?.version }
        #expect(CommonVersion.lagging(among: versions).isEmpty)
        core.noteBarrier()
        self.views[index].input.advanceVersion(
            to: SourceVersion(combining: versions),
            at: self.now,
            freshness: view.freshness
        )
        self.views[index].commit = (self.now + view.work, self.views[index].version)
    }

    private mutating func publish(_ stored: SourceVersion, of index: Int) {
        var version = stored
        version.origins[index] = .init(time: stored.time, digests: [0: stored.time], read: [0])
        self.views[index].commit = nil
        self.views[index].committed.append(version)
        for reader in self.views.indices {
            guard let place = self.views[reader].inputs.firstIndex(of: index) else { continue }
            self.views[reader].core?.add(0, version, to: place, now: self.now)
        }
    }

    static func random(seed: UInt64, origins: Int) -> Graph {
        var (graph, random) = (Graph(), SplitMix64(seed: seed))
        for _ in 0..<origins { graph.addOrigin(freshness: [100, 500][random.next(in: 0..<2)]) }
        for _ in 0..<7 {
            let inputs = Set((0..<2).map { _ in random.next(in: 0..<graph.views.count) }).sorted()
            let (freshness, work): (Int64, Int64) = (
                [100, 500, 500, 3_000][random.next(in: 0..<4)], [10, 50, 50, 900][random.next(in: 0..<4)]
            )
            graph.addView(reading: inputs, freshness: freshness, work: work)
        }
        return graph
    }
}

@Suite struct InputVersionsTests {
    @Test(arguments: Seeds.first(8) + [25])
    func `every view keeps advancing while its origin changes`(seed: UInt64) {
        var graph = Graph.random(seed: seed, origins: 1)

        graph.run(milliseconds: 120_000, writes: true)

        let ages = graph.views.map { graph.now - ($0.committed.last?.time ?? 0) }
        #expect(
            ages.allSatisfy { $0 < 40_000 },
            "seed \(seed): \(ages) \(graph.views.map { ($0.inputs, $0.freshness, $0.work) })"
        )
    }

    @Test(arguments: Seeds.first(4), [1, 2])
    func `all views end with the last version of their origins`(seed: UInt64, origins: Int) {
        var graph = Graph.random(seed: seed, origins: origins)

        graph.run(milliseconds: 20_000, writes: true)
        graph.run(milliseconds: 40_000, writes: false)

        let last = graph.views.compactMap(\.committed.last)
        #expect(last.count == graph.views.count && CommonVersion.lagging(among: last).isEmpty, "seed \(seed)")
    }

    @Test func `a view takes about one checkpoint in each interval of its freshness`() {
        var graph = Graph()
        graph.addOrigin(freshness: 100)
        graph.addView(reading: [0], freshness: 4_000, work: 10)

        graph.run(milliseconds: 80_000, writes: true)

        #expect((20...30).contains(graph.views[1].committed.count))
    }

    @Test func `the number of retained versions is bounded`() {
        #expect(
            CommonVersion.retained(of: Array(stride(from: 0, to: 1_000_000, by: 37))).count
                <= CommonVersion.versionLimit
        )
    }

    @Test func `a change of another table does not separate two readers of a capture`() {
        let older = SourceVersion(time: 1, until: 1, origins: [7: .init(time: 1, digests: [0: 10, 1: 20], read: [0])])
        let newer = SourceVersion(time: 2, until: 2, origins: [7: .init(time: 2, digests: [0: 10, 1: 21], read: [1])])
        let latest = SourceVersion(time: 3, until: 3, origins: [7: .init(time: 3, digests: [0: 11, 1: 22], read: [1])])

        #expect(!newer.isAhead(of: older) && latest.isAhead(of: older))
    }

    @Test func `a version survives its manifest`() {
        var input = ViewInput(entries: [:])
        input.version = SourceVersion(
            time: 5,
            until: 9,
            origins: [7: .init(time: 4, digests: [0: 10, 3: 20], read: [3], generation: 2)]
        )

        #expect(ViewInput(entries: input.entries) == input)
    }
}
