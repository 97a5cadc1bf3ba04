import CatalogCore
import Columns
import CoreTypes
import SeedKit
import Testing

/// A catalog whose views read one capture.
private struct World {
    static let name = CaptureUse.prefix + "test"

    var catalog = CatalogState()
    var now: Int64 = 1_000_000
    var separatesTables = false
    private var count = 0

    var capture: StoredObject? { self.catalog[.relation(Self.name)] }

    mutating func create(_ view: String, reading columns: [String], of table: String = "t") {
        self.count += 1
        var generation = Generation(id: "v\(self.count)", script: "", definition: Definition(text: ""))
        let part = CapturedRows(table: table, source: table, key: [], fields: columns.map { Field($0, .bigint) })
        generation.capture = CaptureUse(name: Self.name, parts: [part])
        var object = StoredObject(.materializedView, name: view, generation.definition)
        object.current = generation
        self.catalog.assume(.init(object.key, .create(object)))
    }

    @discardableResult mutating func plan(needsSnapshot: Bool = false, reporting failures: [Int: String?] = [:]) -> Bool
    {
        self.count += 1
        let trouble = self.capture?.current.map {
            CapturePlanner.Trouble(of: $0.id, cause: "the slot is lost", needsSnapshot: true)
        }
        return CapturePlanner(Self.name, in: self.catalog) { "\($0) \($1)" }
            .apply(
                to: &self.catalog,
                trouble: needsSnapshot ? trouble : nil,
                tables: self.separatesTables ? TableReport(of: self.capture?.current?.id, failures: failures) : nil,
                newID: "c\(self.count)",
                at: self.now
            )
    }

    var parts: [CapturedRows] { self.capture?.current?.capture?.parts ?? [] }

    /// Plans until nothing changes, while every snapshot succeeds.
    mutating func settle() {
        for _ in 0..<8 {
            self.plan(reporting: Dictionary(uniqueKeysWithValues: self.parts.map { ($0.copy?.number ?? 0, nil) }))
            self.finishSnapshot()
        }
    }

    static func withTwoTables() -> World {
        var world = World()
        world.separatesTables = true
        for table in ["t", "u"] { world.create("of_\(table)", reading: ["a"], of: table) }
        world.settle()
        return world
    }

    mutating func finishSnapshot(succeeds: Bool = true) {
        guard let id = self.capture?.pending?.id, let key = self.capture?.key else { return }
        if succeeds {
            self.catalog.promote(id, of: key)
        } else {
            self.catalog.discard(id, of: key, failure: "it failed")
        }
    }
}

@Suite struct CapturePlannerTests {
    @Test(arguments: Seeds.first(20))
    func `a capture ends with the columns of its views and no other tables`(seed: UInt64) throws {
        var (world, random) = (World(), SplitMix64(seed: seed))
        for _ in 0..<100 {
            let view = "view\(random.next(in: 0..<6))"
            switch random.next(in: 0..<5) {
            case 0: world.create(view, reading: ["c\(random.next(in: 0..<4))"], of: "t\(random.next(in: 0..<3))")
            case 1: try world.catalog.drop([.relation(view)], cascades: false)
            case 2: world.finishSnapshot(succeeds: random.next(in: 0..<3) > 0)
            default: world.plan(needsSnapshot: random.next(in: 0..<4) == 0)
            }
        }

        world.now += 300_000
        world.plan()
        world.finishSnapshot()

        let readers = world.catalog.readers(ofCapture: World.name).map(\.generation)
        let tables = Set(readers.flatMap { $0.capture?.parts ?? [] }.map(\.table))
        let hasChanged = world.plan()
        #expect(!hasChanged, "seed \(seed)")
        #expect(!readers.contains(where: world.catalog.waitsForCapture), "seed \(seed)")
        #expect((world.capture?.current?.capture?.parts ?? []).map(\.table).sorted() == tables.sorted(), "seed \(seed)")
    }

    @Test(arguments: Seeds.first(20))
    func `separate tables end with one copy each, and never reuse a number`(seed: UInt64) throws {
        var (world, random, aliases) = (World.withTwoTables(), SplitMix64(seed: seed), [String: CapturedRows]())
        for _ in 0..<200 {
            let (view, number) = ("view\(random.next(in: 0..<6))", random.next(in: 0..<12))
            world.now += Int64(random.next(in: 0..<3_000))
            switch random.next(in: 0..<6) {
            case 0: world.create(view, reading: ["c\(random.next(in: 0..<4))"], of: "t\(random.next(in: 0..<3))")
            case 1: try world.catalog.drop([.relation(view)], cascades: false)
            case 2: world.finishSnapshot()
            default:
                let known = world.parts.compactMap(\.copy?.number)
                world.plan(reporting: [known[number % known.count]: number % 5 == 0 ? "it failed" : nil])
            }
            for part in world.parts {
                let earlier = aliases.updateValue(
                    part,
                    forKey: "\(world.capture?.current?.id ?? "") \(part.copy?.number ?? 0)"
                )
                #expect(
                    earlier == nil || (earlier?.table, earlier?.fields) == (part.table, part.fields),
                    "seed \(seed)"
                )
            }
        }

        world.now += 300_000
        world.settle()

        let readers = world.catalog.readers(ofCapture: World.name).map(\.generation)
        #expect(!readers.contains(where: world.catalog.waitsForCapture), "seed \(seed)")
        let tables = Set(readers.flatMap { $0.capture?.parts ?? [] }.map(\.table))
        #expect(world.parts.map(\.table).sorted() == tables.sorted(), "seed \(seed)")
    }

    @Test func `a new column keeps the generation and the other table`() {
        var world = World.withTwoTables()
        let (id, other) = (world.capture?.current?.id, world.parts[0])

        world.create("wider", reading: ["b"], of: "u")
        world.settle()

        #expect(world.capture?.current?.id == id && world.parts[0] == other)
        #expect(world.parts.map { Set($0.fields.map(\.name)) } == [["a"], ["a", "b"]])
    }

    @Test func `a failed table is copied again after a pause`() {
        var world = World.withTwoTables()

        world.plan(reporting: [1: "it was rewritten"])
        let first = world.parts.map(\.copy?.state)
        world.now += 2_000
        world.plan()

        #expect(first == [.ready, .failed] && world.parts.map(\.copy?.state) == [.ready, .reading])
    }

    @Test func `the pause between failed snapshots doubles up to five minutes`() {
        var (world, pauses) = (World(), [Int64]())
        world.create("view", reading: ["a"])
        world.plan()
        world.finishSnapshot()
        world.now += 3_600_000

        while pauses.count < 10 {
            let start = world.now
            while world.plan(needsSnapshot: true) == false || world.capture?.pending == nil { world.now += 1_000 }
            pauses.append((world.now - start) / 1_000)
            world.finishSnapshot(succeeds: false)
        }

        #expect(pauses == [0, 2, 4, 8, 16, 32, 64, 128, 256, 300])
    }
}
