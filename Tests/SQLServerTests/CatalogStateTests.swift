import CatalogCore
import Columns
import CoreTypes
import SeedKit
import Testing

struct CatalogStateTests {
    @Test(arguments: Seeds.first(6))
    func `random statements keep the invariants, and lagging readers see the same catalog`(seed: UInt64) throws {
        var run = CatalogRun(random: SplitMix64(seed: seed))

        for step in 1...300 { try run.step(step) }

        #expect(run.refusals.isSuperset(of: ["dependent-objects", "duplicate-relation", "wrong-object-type"]))
        #expect(run.state.version > 50)
    }

    @Test func `a full catalog accepts a replacement but no new object`() throws {
        var state = CatalogState()
        for index in 0..<CatalogState.objectLimit { try state.createSecret("s\(index)", value: "", .fail) }

        try state.createSecret("s1", value: "new", .replace)
        let error = #expect(throws: QueryError.self) {
            try state.deploy(StoredObject(.view, name: "v", Definition(text: "")), plannedIn: CatalogState())
        }

        #expect(error?.code == "limit-exceeded")
    }

    @Test func `a definition is repeated by one that differs only in the rules of a later planner`() {
        let old = Definition(text: "v", fields: [Field("u", .text)])
        var new = old

        (new.plannerGeneration, new.fields[0].narrow) = (3, [.uuid])
        var changed = new
        changed.fields[0].type = .json

        #expect(old.isRepeated(by: new) && !old.isRepeated(by: changed))
    }

    @Test func `a catalog of a newer format is not rewritten`() throws {
        var (head, state) = (CatalogHead(Array(#"{"format":2}"#.utf8)), CatalogState())
        try state.createSecret("s", value: "", .fail)

        #expect(throws: QueryError.self) { try head.takeChanges(of: &state) }
    }
}

extension CatalogState {
    /// Creates or replaces an object, without binding its dependents again.
    mutating func deploy(_ object: StoredObject, plannedIn base: CatalogState) throws(QueryError) {
        try base.checkRequirements(of: object)
        let action: Deployment.Action =
            base[object.key] == nil
            ? .create(object) : object.pending.map { .rebuild($0) } ?? .define(object.definition)
        try self.apply(Deployment([.init(object.key, action)]), plannedIn: base)
    }
}

/// A sequence of statements, each of which may have been bound in an older state.
private struct CatalogRun {
    var random: SplitMix64
    var state = CatalogState()
    var refusals: Set<String> = []
    var older = CatalogState()
    var reader = CatalogState()
    var head = CatalogHead(nil)
    var rows: [ObjectKey: [UInt8]] = [:]

    /// The name of every object that has existed, by its OID.
    var owners: [Int: String] = [:]

    mutating func below(_ limit: Int) -> Int { Int.random(in: 0..<limit, using: &self.random) }

    mutating func step(_ number: Int) throws {
        let (before, key) = (self.state, ObjectKey.relation("r\(self.below(7))"))
        let pending = before[key]?.pending?.id ?? ""
        do throws(QueryError) {
            switch self.below(12) {
            case 0 where before.contains(key): try self.state.drop([key], cascades: self.below(2) == 0)
            case 1, 2, 3: self.state.promote(pending, of: key)
            case 4: self.state.discard(pending, of: key, failure: "it \"failed\"\n")
            case 5: self.state.beginRefresh(of: key, id: "id\(number)", at: 1)
            default: try self.create(key.name, number)
            }
        } catch {
            self.refusals.insert(error.code)
            try #require(self.state.objects == before.objects)
        }
        try self.commit()
        for object in self.state.objects {
            try #require(object.oid == before[object.key]?.oid ?? CatalogState.firstOID + self.owners.count)
            self.owners[object.oid] = object.name
            try self.check(object)
        }
        if self.below(8) == 0 { self.older = self.state }
    }

    mutating func create(_ name: String, _ number: Int) throws(QueryError) {
        let base = self.below(3) == 0 ? self.older : self.state
        let kind: StoredObject.Kind = self.below(3) == 0 ? .materializedView : .view
        let fields = (0...self.below(3)).map { Field("c\($0)", self.below(5) == 0 ? .list(.text) : .bigint) }
        var object = StoredObject(kind, name: name, Definition(text: "é\n\(number)", fields: fields))
        for used in base.objects where self.below(4) == 0 {
            object.definition.dependencies.append(.init(used.key, columnCount: used.definition.fields.count))
        }
        let script = PinnedObjects.lines(for: object.requirements, in: base)
        if kind != .view {
            object.pending = Generation(id: "id\(number)", script: script, definition: object.definition)
        }
        let mode: CreationMode = [.fail, .skip, .replace, .replace, .replace][self.below(5)]
        if try base.needsCreation(kind, object.key, mode, text: "") { try self.state.deploy(object, plannedIn: base) }
    }

    mutating func commit() throws {
        let changes = try self.head.takeChanges(of: &self.state)
        guard !changes.isEmpty else { return }
        for (key, row) in changes { self.rows[key] = row }
        self.state.version += 1
        guard self.below(15) == 0 else { return }
        let head = CatalogHead(self.head.row)
        let keys = head.changes(after: self.reader.version)
        if keys == nil { self.reader = CatalogState() }
        let read = (keys ?? self.rows.keys.sorted()).map { (key: $0, row: self.rows[$0]) }
        head.apply(read, version: self.state.version, to: &self.reader)
        try #require(self.reader.objects == self.state.objects)
    }

    func check(_ object: StoredObject) throws {
        try #require(object.requirements.allSatisfy(self.state.contains))
        var reached = Set(object.requirements)
        for _ in 0..<7 { reached = Set(reached.flatMap { self.state[$0]?.requirements ?? [] }) }
        try #require(reached.isEmpty, "there is a cycle")
    }
}
