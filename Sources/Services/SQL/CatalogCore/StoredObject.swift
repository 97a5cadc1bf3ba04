package import Columns

/// The identity of a stored object or a secret.
package struct ObjectKey: Hashable, Comparable, Sendable {
    package enum Namespace: String, Sendable { case relation, function, schema, secret }

    package let namespace: Namespace

    /// The name in lower case, which is `schema.table` for a relation outside the default schema.
    package let name: String

    package init(_ namespace: Namespace, _ name: String) {
        (self.namespace, self.name) = (namespace, name.lowercased())
    }

    package static func relation(_ name: String) -> ObjectKey { ObjectKey(.relation, name) }

    /// The key as it is stored, such as `relation/orders`.
    package var text: String { "\(self.namespace.rawValue)/\(self.name)" }

    package init?(text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 1).map {
            String(decoding: $0, as: UTF8.self)
        }
        guard parts.count == 2, let namespace = Namespace(rawValue: parts[0]) else { return nil }
        self.init(namespace, parts[1])
    }

    package static func < (left: ObjectKey, right: ObjectKey) -> Bool {
        (left.name, left.namespace.rawValue) < (right.name, right.namespace.rawValue)
    }
}

/// A schema, table, view or function that a cluster stores.
package struct StoredObject: Hashable, Sendable {
    package enum Kind: String, Sendable {
        case schema, table, view, function
        case materializedView = "materialized view"
        /// A row that is damaged or that a newer version wrote, which can only be dropped.
        case unreadable

        package var namespace: ObjectKey.Namespace {
            self == .schema ? .schema : self == .function ? .function : .relation
        }
    }

    /// The reason why a generation was discarded.
    package struct Failure: Hashable, Sendable {
        package let generation: String
        package let message: String
    }

    package let kind: Kind
    package let name: String
    package internal(set) var key: ObjectKey
    package var oid = 0

    /// The definition, which for a materialized view is that of ``current``, or else that of ``pending``.
    package var definition: Definition
    package var current: Generation?
    package var pending: Generation?
    package var deferred: DeferredDefinition?
    package var failure: Failure?

    /// The catalog version of the last deployment that has changed the object together with others.
    var changeGroup: Int?

    /// Whether a file has changed others of that group without this object, and has not reached its definition since.
    package internal(set) var awaitsEdit: Bool = false

    /// What readers see until all objects of that group have their new definitions.
    package internal(set) var earlier: EarlierVersion?

    /// The times of creation of the first and the last generation that the deployments of that group have promoted.
    var rebuilds: ClosedRange<Int64>?

    /// Whether this is a copy in ``CatalogState/published`` that has the earlier version.
    var isEarlier: Bool = false

    package init(_ kind: Kind, name: String, _ definition: Definition) {
        (self.kind, self.name, self.definition) = (kind, name, definition)
        self.key = ObjectKey(kind.namespace, name)
    }

    private var dot: String.Index? { self.key.namespace == .relation ? self.name.firstIndex(of: ".") : nil }
    package var schema: String { self.dot.map { String(self.name[..<$0]) } ?? "public" }
    package var bareName: String { self.dot.map { String(self.name[$0...].dropFirst()) } ?? self.name }

    /// The objects that must exist for as long as this one does.
    package var requirements: [ObjectKey] {
        let next: Definition? = self.pending?.definition ?? self.deferred?.definition
        let used = self.definition.dependencies + (next?.dependencies ?? [])
        return used.map(\.key) + (self.dot == nil || self.isCapture ? [] : [ObjectKey(.schema, self.schema)])
    }

    /// The pending generation, unless it only refreshes a batch view.
    package var replacement: Generation? {
        self.pending.flatMap { $0.isStreaming || $0.script != self.current?.script || $0.isRequested ? $0 : nil }
    }

    /// The kind and the name, for messages.
    package var title: String { "the \(self.kind == .unreadable ? "object" : self.kind.rawValue) '\(self.name)'" }
}

/// An object as it was before an unfinished deployment.
package struct EarlierVersion: Hashable, Sendable {
    let definition: Definition

    /// The generation of a materialized view whose successor is ready, and which keeps its job.
    package internal(set) var generation: Generation?
}

/// A `CREATE` statement, with everything that was resolved when it ran.
package struct Definition: Hashable, Sendable {
    /// An object or a secret that the statement names.
    package struct Dependency: Hashable, Sendable {
        package let key: ObjectKey

        /// The number of columns that a relation had, so that `*` never includes columns that are added later.
        package let columnCount: Int

        package init(_ key: ObjectKey, columnCount: Int = 0) { (self.key, self.columnCount) = (key, columnCount) }
    }

    package var text: String

    /// The columns of a relation, or the parameters and then the result of a function.
    package var fields: [Field]

    /// The schema that the files or the connector provided, if the statement declares a table without columns.
    package var inferred: RowSchema?
    package var settings: [String: String] = [:]
    package var plannerGeneration = 1
    package var dependencies: [Dependency] = []

    /// What the stream of a materialized view guarantees, or nil for other objects and for views of earlier releases.
    package var traits: RowTraits?

    package init(text: String, fields: [Field] = []) { (self.text, self.fields) = (text, fields) }

    /// Compares the texts by their bytes, as SQL compares strings.
    package static func == (left: Definition, right: Definition) -> Bool {
        left.text.utf8.elementsEqual(right.text.utf8)
            && (left.fields, left.inferred, left.settings) == (right.fields, right.inferred, right.settings)
            && (left.plannerGeneration, left.dependencies, left.traits) == (
                right.plannerGeneration, right.dependencies, right.traits
            )
    }

    /// Returns whether another definition is the same, apart from the details of types that a later release has added.
    package func isRepeated(by other: Definition) -> Bool {
        var pair = [self, other]
        for index in pair.indices {
            (pair[index].plannerGeneration, pair[index].traits) = (1, nil)
            for field in pair[index].fields.indices { pair[index].fields[field].narrow = [] }
            for field in (pair[index].inferred?.fields ?? []).indices
            where pair[index].inferred?.fields[field].narrow == [.float] {
                pair[index].inferred?.fields[field].narrow = []
            }
        }
        return pair[0] == pair[1]
            && (self.plannerGeneration < other.plannerGeneration || self.inferred != other.inferred)
    }

    /// Returns whether the columns of another definition are the first columns of this one.
    package func keepsColumns(of other: Definition) -> Bool {
        self.fields.starts(with: other.fields) { $0.name.lowercased() == $1.name.lowercased() && $0.type == $1.type }
    }
}

/// The properties of a streaming view's rows on which the streams that read it may rely.
package struct RowTraits: Hashable, Sendable {
    package var onlyAppends = false

    /// The columns of a unique key.
    package var key: [String]?

    /// The event-time column of appended rows, and the microseconds that are added to it to give their event time.
    package var timeColumn: String?
    package var timeShift: Int64 = 0

    /// Whether the view reads only databases and other views, so that another job can compute the same rows.
    package var isDerived = false

    package init() {}

    /// Returns whether rows with these traits satisfy a reader that was planned for the others.
    package func implies(_ other: RowTraits) -> Bool {
        (self.onlyAppends || !other.onlyAppends)
            && other.key.map { wanted in self.key?.allSatisfy(wanted.contains) == true } != false
            && (other.timeColumn == nil || (self.timeColumn, self.timeShift) == (other.timeColumn, other.timeShift))
    }
}

/// One computation of a materialized view, which runs as one job.
package struct Generation: Hashable, Sendable {
    /// A random identifier of 32 hexadecimal digits.
    package var id: String

    /// The SQL of the job, which contains all definitions that it needs.
    package var script: String
    package var definition: Definition
    package var options = ViewOptions()
    package var isStreaming = true

    /// The tables of a database that the job reads from a capture, or stores for other views.
    package var capture: CaptureUse?

    /// The time of creation, in milliseconds since 1970.
    package var createdAt: Int64 = 0

    /// The annotations of the reconciler.
    package var notes: [String: String] = [:]

    package init(id: String, script: String, definition: Definition) {
        (self.id, self.script, self.definition) = (id, script, definition)
    }
}

/// The options of a materialized view.
package struct ViewOptions: Hashable, Sendable {
    package var freshnessMilliseconds: Int64 = 1_000
    package var refreshMilliseconds: Int64?
    package var retainMilliseconds: Int64?
    package var maxBytes: Int64 = 1 << 30
    package var orderBy: [String] = []
    package var allowsPartial = false
    package var allowsStale = false
    package var allowsSkew = false
    package var parallelism: Int?

    package init() {}
}
