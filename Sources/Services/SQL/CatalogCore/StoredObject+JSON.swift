internal import Columns
internal import RecordCodecs
internal import TableFormats
internal import WireFormat

extension StoredObject {
    var json: JSONValue {
        JSONValue([
            "format": .count(CatalogRows.format), "kind": .string(self.kind.rawValue), "name": .string(self.name),
            "oid": .count(self.oid), "definition": (self.current ?? self.pending) == nil ? self.definition.json : nil,
            "current": self.current?.json, "pending": self.pending?.json,
            "deferred": self.deferred.map {
                JSONValue(["definition": $0.definition.json, "awaited": .array($0.awaited.map(JSONValue.string))])
            },
            "changeGroup": self.changeGroup.map { .count($0) },
            "awaitsEdit": self.awaitsEdit ? .boolean(true) : nil,
            "earlier": self.earlier.map {
                JSONValue(["definition": $0.definition.json, "generation": $0.generation?.json])
            },
            "rebuilds": self.rebuilds.map { .array([.integer($0.lowerBound), .integer($0.upperBound)]) },
            "failure": self.failure.map { JSONValue(strings: ["generation": $0.generation, "message": $0.message]) },
        ])
    }

    /// Decodes a row, or creates an unreadable object.
    init(_ key: ObjectKey, json: JSONValue?) {
        self.init(.unreadable, name: key.name, Definition(text: ""))
        self.key = key
        guard let json else { return }
        if let object = Self.decoded(json), object.key == key { self = object }
        self.oid = json.integer("oid").flatMap { CatalogState.oids.contains($0) ? $0 : nil } ?? 0
    }

    private static func decoded(_ json: JSONValue) -> StoredObject? {
        let given = [json[member: "current"], json[member: "pending"]]
        let generations = given.map { $0.flatMap { Generation(json: $0) } }
        guard json.integer("format") == CatalogRows.format, let name = json.string("name"),
            let kind = json.string("kind").flatMap({ Kind(rawValue: $0) }),
            zip(given, generations).allSatisfy({ $0 == nil || $1 != nil }),
            let definition = (generations[0] ?? generations[1])?.definition ?? Definition(in: json)
        else { return nil }
        var object = StoredObject(kind, name: name, definition)
        (object.current, object.pending) = (generations[0], generations[1])
        if let deferred = json[member: "deferred"] {
            guard let next = Definition(in: deferred) else { return nil }
            object.deferred = DeferredDefinition(next, awaiting: deferred.list("awaited").compactMap(\.stringValue))
        }
        object.changeGroup = json.integer("changeGroup")
        object.awaitsEdit = json[member: "awaitsEdit"] == .boolean(true)
        if let earlier = json[member: "earlier"], let definition = Definition(in: earlier) {
            let generation: Generation? = earlier[member: "generation"].flatMap { Generation(json: $0) }
            object.earlier = EarlierVersion(definition: definition, generation: generation)
        }
        let rebuilds: [Int64] = json.list("rebuilds").compactMap(\.integerValue).map { Int64($0) }
        if let first = rebuilds.min(), let last = rebuilds.max() { object.rebuilds = first...last }
        object.failure = json[member: "failure"].map {
            Failure(generation: $0.string("generation") ?? "", message: $0.string("message") ?? "")
        }
        return object
    }
}

extension Definition {
    fileprivate var json: JSONValue {
        let inferred = self.inferred.map { schema in
            JSONValue([
                "columns": .array(schema.fields.map(\.json)), "hasDefaults": .boolean(schema.hasDefaults),
                "primaryKey": .array(schema.primaryKey.map { .count($0) }),
            ])
        }
        let dependencies = self.dependencies.map {
            JSONValue(["key": .string($0.key.text), "columnCount": .count($0.columnCount)])
        }
        return JSONValue([
            "text": .string(self.text), "columns": .array(self.fields.map(\.json)), "inferred": inferred,
            "settings": JSONValue(strings: self.settings), "plannerGeneration": .count(self.plannerGeneration),
            "dependencies": .array(dependencies), "traits": self.traits?.json,
        ])
    }

    fileprivate init?(in parent: JSONValue) {
        guard let json = parent[member: "definition"], let text = json.string("text"), let fields = json.columns else {
            return nil
        }
        self.init(text: text, fields: fields)
        (self.settings, self.plannerGeneration) = (json.strings("settings"), json.integer("plannerGeneration") ?? 1)
        self.traits = json[member: "traits"].map { RowTraits(json: $0) }
        for entry in json.list("dependencies") {
            guard let key = entry.string("key").flatMap({ ObjectKey(text: $0) }),
                let count = entry.integer("columnCount"), count >= 0
            else { return nil }
            self.dependencies.append(Dependency(key, columnCount: count))
        }
        guard let inferred = json[member: "inferred"] else { return }
        let key = inferred.list("primaryKey").map { $0.integerValue ?? -1 }
        guard let columns = inferred.columns, key.allSatisfy(columns.indices.contains) else { return nil }
        self.inferred = RowSchema(fields: columns, primaryKey: key)
        self.inferred?.hasDefaults = inferred.flag("hasDefaults")
    }
}

extension RowTraits {
    fileprivate var json: JSONValue {
        JSONValue([
            "onlyAppends": .boolean(self.onlyAppends), "key": self.key.map { .array($0.map(JSONValue.string)) },
            "timeColumn": self.timeColumn.map(JSONValue.string), "timeShift": .integer(self.timeShift),
            "isDerived": .boolean(self.isDerived),
        ])
    }

    fileprivate init(json: JSONValue) {
        self.init()
        (self.onlyAppends, self.isDerived) = (json.flag("onlyAppends"), json.flag("isDerived"))
        self.key = json[member: "key"]?.arrayElements?.compactMap(\.stringValue)
        self.timeColumn = json.string("timeColumn")
        self.timeShift = Int64(min(max(json.integer("timeShift") ?? 0, -1 << 56), 1 << 56))
    }
}

extension Generation {
    fileprivate var json: JSONValue {
        let options = self.options
        return JSONValue([
            "id": .string(self.id), "script": .string(self.script), "definition": self.definition.json,
            "isStreaming": .boolean(self.isStreaming), "createdAt": .integer(self.createdAt),
            "notes": JSONValue(strings: self.notes), "freshness": .integer(options.freshnessMilliseconds),
            "refresh": options.refreshMilliseconds.map(JSONValue.integer),
            "retain": options.retainMilliseconds.map(JSONValue.integer), "maxBytes": .integer(options.maxBytes),
            "orderBy": .array(options.orderBy.map(JSONValue.string)), "allowsPartial": .boolean(options.allowsPartial),
            "allowsStale": .boolean(options.allowsStale), "parallelism": options.parallelism.map { .count($0) },
            "allowsSkew": options.allowsSkew ? .boolean(true) : nil,
            "capture": self.capture.map {
                JSONValue(["name": .string($0.name), "parts": .array($0.parts.map(\.json))])
            },
        ])
    }

    fileprivate init?(json: JSONValue) {
        guard let id = json.string("id"), let script = json.string("script"), let definition = Definition(in: json)
        else { return nil }
        // The range leaves room for arithmetic on times.
        func amount(_ name: String) -> Int64? { json.integer(name).map { Int64(min(max($0, 0), 1 << 60)) } }
        self.init(id: id, script: script, definition: definition)
        (self.isStreaming, self.createdAt) = (json.flag("isStreaming"), amount("createdAt") ?? 0)
        self.notes = json.strings("notes")
        self.options.freshnessMilliseconds = amount("freshness") ?? self.options.freshnessMilliseconds
        (self.options.refreshMilliseconds, self.options.retainMilliseconds) = (amount("refresh"), amount("retain"))
        self.options.maxBytes = amount("maxBytes") ?? self.options.maxBytes
        self.options.orderBy = json.list("orderBy").compactMap(\.stringValue)
        (self.options.allowsPartial, self.options.allowsStale) = (json.flag("allowsPartial"), json.flag("allowsStale"))
        (self.options.parallelism, self.options.allowsSkew) = (json.integer("parallelism"), json.flag("allowsSkew"))
        guard let use = json[member: "capture"] else { return }
        let parts = use.list("parts").compactMap { CapturedRows(json: $0) }
        guard let name = use.string("name"), name.hasPrefix(CaptureUse.prefix), parts.count == use.list("parts").count
        else { return nil }
        self.capture = CaptureUse(name: name, parts: parts)
    }
}

extension CapturedRows {
    fileprivate var json: JSONValue {
        JSONValue([
            "table": .string(self.table), "source": .string(self.source), "key": .array(self.key.map(JSONValue.string)),
            "columns": .array(self.fields.map(\.json)), "options": .string(self.options),
            "secrets": .array(self.secrets.map(JSONValue.string)), "copy": self.copy?.json,
        ])
    }

    fileprivate init?(json: JSONValue) {
        guard let table = json.string("table"), let source = json.string("source"), let fields = json.columns else {
            return nil
        }
        self.init(table: table, source: source, key: json.list("key").compactMap(\.stringValue), fields: fields)
        (self.options, self.secrets) = (json.string("options") ?? "", json.list("secrets").compactMap(\.stringValue))
        guard let copy = json[member: "copy"] else { return }
        self.copy = TableCopy(json: copy)
        if self.copy == nil { return nil }
    }
}

extension TableCopy {
    fileprivate var json: JSONValue {
        JSONValue([
            "number": .count(self.number), "alias": .string(self.alias), "state": .string(self.state.rawValue),
            "startedAt": .integer(self.startedAt), "changedAt": .integer(self.changedAt),
            "cause": self.cause.map(JSONValue.string), "failures": .count(self.failureCount),
        ])
    }

    fileprivate init?(json: JSONValue) {
        // The range leaves room for arithmetic.
        func amount(_ name: String) -> Int { min(max(json.integer(name) ?? 0, 0), 1 << 60) }
        guard let alias = json.string("alias"), let state = json.string("state").flatMap(State.init) else { return nil }
        self.init(number: amount("number"), alias: alias, state, at: Int64(amount("startedAt")))
        (self.changedAt, self.failureCount) = (Int64(amount("changedAt")), amount("failures"))
        self.cause = json.string("cause")
    }
}

extension Field {
    /// The name, and the type in the encoding that workers exchange, because the display text of a type may change.
    fileprivate var json: JSONValue {
        var (writer, unnamed) = (MessageWriter(), self)
        unnamed.name = ""
        unnamed.write(to: &writer)
        [self].writeNarrowTypes(to: &writer)
        [self].writeTextRules(to: &writer)
        let digits = writer.bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        return JSONValue(["name": .string(self.name), "type": .string(digits)])
    }
}

extension JSONValue {
    fileprivate var columns: [Field]? {
        var fields: [Field] = []
        for column in self.list("columns") {
            let digits = (column.string("type") ?? "").compactMap(\.hexDigitValue)
            let bytes = (0..<digits.count / 2).map { (index: Int) in
                UInt8(digits[2 * index] << 4 | digits[2 * index + 1])
            }
            var reader = MessageReader(bytes)
            guard let name = column.string("name"), var field = try? [Field(from: &reader)],
                (try? field.readNarrowTypes(from: &reader)) != nil, (try? field.readTextRules(from: &reader)) != nil
            else { return nil }
            field[0].name = name
            fields += field
        }
        return fields
    }
}
