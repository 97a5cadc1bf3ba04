internal import Calendars
package import Columns

/// The rewrites that make a time zone explicit.
///
/// Each returns nil if the ordinary expression is correct, so that queries in UTC keep their state signatures.
extension TimeContext {
    /// The functions that have an overload with a zone as an additional argument.
    private static let zonedNames: Set = ["date_trunc", "to_char", "strftime", "date_format"]

    /// The functions that use the local time of a `TIMESTAMPTZ`.
    private static let localNames = Set(
        DatePart.allCases.filter { $0 != .epoch }.map(\.rawValue) + [
            "exact_second", "exact_millisecond", "age", "last_day", "dayname", "monthname", "julian", "yearweek",
        ]
    )

    private static let relativeDays: [String: Int64] = ["yesterday": -1, "today": 0, "tomorrow": 1]

    var zoneArgument: Expression { .string(self.zone ?? "UTC") }

    /// Returns a call that has the session's time zone as its last argument.
    func call(_ name: String, _ arguments: [Expression], at range: Range<Int>?) throws(QueryError) -> Expression {
        try ScalarFunctions.resolve(name, arguments + [self.zoneArgument], at: range).foldedIfConstant
    }

    /// Gives a call access to the zones that it names, or to all zones if it computes their names.
    func attachZones(to call: inout Expression, _ function: ScalarFunction) throws(QueryError) {
        for case .zones(let positions) in function.traits {
            for argument in positions.map({ call.arguments[$0] }) where argument.literalValue != .null {
                guard let name = argument.stringValue else {
                    self.loadAllZones()
                    continue
                }
                guard self.rules(named: function.name == "convert_tz" ? self.name(ofJava: name) : name) != nil else {
                    throw self.unknownZone(name, at: argument.range ?? call.range)
                }
            }
            call.kind = .external(ExternalFunction(function.name, zones: TimeContext(self.database)))
        }
    }

    private func loadAllZones() { for name in self.database?.names ?? [] { _ = self.database?.file(named: name) } }

    func cast(
        _ value: Expression,
        to type: SQLType,
        isLenient: Bool,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression? {
        if !isLenient, let special = self.specialValue(value), type != .time || special.type == .timestamptz {
            return try .makeCast(special, to: type, at: range)
        }
        if type == .timestamptz, value.type == .text || value.type == .json {
            return try self.parse(value, isLenient: isLenient, at: range)
        }
        guard self.zone != nil else { return nil }
        switch (value.type, type) {
        case (.timestamptz, .text): return try self.call("text_in_zone", [value, .never], at: range)
        case (.timestamptz, .json):
            return try .makeCall("to_json", [self.call("text_in_zone", [value, .always], at: range)], at: range)
        case (.timestamptz, .date), (.timestamptz, .time), (.timestamptz, .timestamp):
            let local = try ScalarFunctions.resolve("timezone", [self.zoneArgument, value], at: range)
            return try .makeCast(local.foldedIfConstant, to: type, at: range)
        case (.date, .timestamptz), (.timestamp, .timestamptz):
            let local = try Expression.makeCast(value, to: .timestamp, isLenient: isLenient, at: range)
            return try ScalarFunctions.resolve("timezone", [self.zoneArgument, local], at: range).foldedIfConstant
        default: return nil
        }
    }

    /// Casts a list element by element, because the kernel for nested values works in UTC.
    static func castElements(
        of value: Expression,
        to type: SQLType,
        isLenient: Bool,
        at range: Range<Int>?
    ) throws(QueryError) -> Expression {
        guard case .list(let element) = type else {
            let message = "a cast to \(type) cannot apply the session's time zone or date order to its members"
            throw QueryError("unsupported", message, help: "cast each member separately", at: range)
        }
        let list = value.type.isList ? value : try .makeCast(value, to: .list(.text), isLenient: isLenient, at: range)
        let body = try Expression.makeCast(
            .column(0, list.type.children[0]),
            to: element,
            isLenient: isLenient,
            at: range
        )
        return ListLambda.transform.call(list, parameters: [0, 1], body: body, at: range)
    }

    /// Returns the value of a literal such as `'today'`.
    private func specialValue(_ value: Expression) -> Expression? {
        guard let word = value.stringValue?.lowercased(), let now = self.nowMicroseconds else { return nil }
        if word == "now" { return .literal(.int64(now), .timestamptz) }
        return Self.relativeDays[word].map { .literal(.int64(CivilDate.split(self.local(now)).days + $0), .date) }
    }

    private func parse(_ value: Expression, isLenient: Bool, at range: Range<Int>?) throws(QueryError) -> Expression? {
        let buffer = Buffer(copying: Array((value.stringValue ?? "").utf8))
        let namesZone = withExtendedLifetime(buffer) { WrittenTime(buffer.bytes)?.zoneName != nil }
        guard self.zone != nil || namesZone else { return nil }
        let text = value.type == .json ? try Expression.makeCall("->>", [value, .string("$")], at: range) : value
        if text.literalValue == nil { self.loadAllZones() }
        let result = try self.call("parse_in_zone", [text, isLenient ? .always : .never], at: range)
        guard value.isUntypedText, result.literalValue == nil else { return result }
        // Folding leaves an invalid literal unchanged, so it is evaluated here to obtain the error.
        do { _ = try Evaluator([result]).evaluate(ColumnBatch([], count: 1)) } catch {
            throw QueryError(error.code, error.message, help: error.help, at: range)
        }
        return result
    }

    /// Adds an interval to a `TIMESTAMPTZ`, or subtracts it.
    func arithmetic(
        _ operation: Expression.Arithmetic,
        _ arguments: [Expression],
        at range: Range<Int>?
    ) throws(QueryError) -> Expression? {
        guard self.zone != nil else { return nil }
        if let step = arguments[1].foldedIfConstant.intervalValue, step.months == 0,
            step.days == 0 || !self.hasTransitions
        {
            return nil
        }
        return try self.call(operation == .add ? "date_add" : "date_subtract", arguments, at: range)
    }

    /// Calls a function whose overload has been chosen, but whose arguments have not been converted yet.
    func call(
        _ function: ScalarFunction,
        _ arguments: [Expression],
        at range: Range<Int>?
    ) throws(QueryError) -> Expression? {
        let name = function.name
        if self.zone != nil, name == "to_timestamp", arguments.count == 2 {
            return try self.call(name, arguments, at: range)
        }
        guard arguments.contains(where: { $0.type == .timestamptz }) else {
            // PostgreSQL prefers TIMESTAMPTZ, which makes a difference to these functions if a literal has an offset.
            guard name == "date_bin" || name == "age", !arguments.contains(where: { $0.type == .timestamp }),
                arguments.suffix(2).contains(where: Self.hasOffset)
            else { return nil }
            var instants = arguments
            for index in arguments.indices.suffix(2) {
                instants[index] = try .makeCast(arguments[index], to: .timestamptz)
            }
            return try ScalarFunctions.resolve(name, instants, at: range)
        }
        guard self.zone != nil else { return try self.callInUTC(function, arguments, at: range) }
        if Self.zonedNames.contains(name), arguments.count == 2 { return try self.call(name, arguments, at: range) }
        if name == "to_json" { return try .makeCast(arguments[0], to: .json, at: range) }
        var isLocal = Self.localNames.contains(name)
        if name == "date_diff" || name == "timestampdiff" {
            guard let unit = arguments[0].foldedIfConstant.stringValue else {
                throw QueryError(
                    "unsupported",
                    "the unit of \(name) must be a constant if a time zone is set",
                    at: range
                )
            }
            isLocal = DatePart(named: unit)?.isOfTime != true
        }
        var converted = arguments
        for (index, parameter) in zip(arguments.indices, function.parameters) where parameter == .timestamp {
            converted[index] = try .makeCast(arguments[index], to: .timestamptz)
            if isLocal { converted[index] = try .makeCast(converted[index], to: .timestamp) }
        }
        return converted == arguments ? nil : try ScalarFunctions.resolve(name, converted, at: range)
    }

    private static func hasOffset(_ value: Expression) -> Bool {
        let buffer = Buffer(copying: Array((value.stringValue ?? "").utf8))
        return withExtendedLifetime(buffer) {
            guard let written = WrittenTime(buffer.bytes) else { return false }
            return written.zoneName != nil || (written.offset ?? 0) != 0
        }
    }

    /// Calls a function whose literals and parameters accompany a `TIMESTAMPTZ`, so that their offsets apply.
    ///
    /// The converted values are `TIMESTAMP`, as in the state signatures of earlier releases.
    private func callInUTC(
        _ function: ScalarFunction,
        _ arguments: [Expression],
        at range: Range<Int>?
    ) throws(QueryError) -> Expression? {
        var converted = arguments
        for (index, parameter) in zip(arguments.indices, function.parameters)
        where parameter == .timestamp && (arguments[index].isUntypedText || arguments[index].type == .null) {
            let instant = try Expression.makeCast(arguments[index], to: .timestamptz).foldedIfConstant
            converted[index] = try Expression.makeCast(instant, to: .timestamp).foldedIfConstant
        }
        return converted == arguments ? nil : try ScalarFunctions.resolve(function.name, converted, at: range)
    }

    /// Returns the start or end of a local window, given the time, the slide, the offset, the lag and the size.
    package func windowBound(isEnd: Bool, _ arguments: [Expression]) -> Expression {
        let function = ExternalFunction(isEnd ? "window_end_in_zone" : "window_start_in_zone", zones: self)
        return Expression(.external(function), [self.zoneArgument] + arguments, type: .timestamptz)
    }

    /// Formats instants in the session's time zone, with their offsets.
    package func format(_ instants: Column, isJSON: Bool) throws(QueryError) -> Column {
        let text = try self.apply { () throws(QueryError) in
            try self.call("text_in_zone", [.column(0, .timestamptz), isJSON ? .always : .never], at: nil)
        }
        return try Evaluator([text]).evaluate(ColumnBatch([instants], count: instants.count))[0]
    }

    /// Corrects instants that were parsed from `texts` as if in UTC, if their text has no offset.
    package func localise(_ instants: Column, parsedFrom texts: Column) {
        guard let zone = self.rules.map(Zone.init) else { return }
        let (values, cells) = (instants.int64s, texts.texts)
        for row in 0..<instants.count where !instants.isNull(row) {
            values[row] = WrittenTime(cells.bytes(at: row))?.instant(in: zone) ?? values[row]
        }
    }
}

extension SQLType {
    /// Returns whether a cast converts between an instant and a local time at any level.
    func needsZone(toBecome target: SQLType) -> Bool {
        guard self != target, self != .null else { return false }
        guard self.isNested else {
            return self == .timestamptz ? target != .json : target.contains { $0 == .timestamptz }
        }
        return self.anyChild(becoming: target) { $0.needsZone(toBecome: $1) }
    }

    /// Returns whether a cast converts text to a date or timestamp at any level.
    func parsesDates(toBecome target: SQLType) -> Bool {
        guard self.isNested else { return (self == .text || self == .json) && target.isPointInTime }
        return self.anyChild(becoming: target) { $0.parsesDates(toBecome: $1) }
    }

    private func anyChild(becoming target: SQLType, satisfies test: (SQLType, SQLType) -> Bool) -> Bool {
        let (sources, members) = (self.children, target.members ?? [])
        let positions = self.members?.sources(of: members) ?? sources.indices.map { $0 }
        return zip(positions, target.children).contains { position, child in
            position.map { test(sources[$0], child) } ?? false
        }
    }
}

extension Expression {
    static func string(_ text: String) -> Expression { .literal(.text(text), .text) }

    /// The value of a text literal.
    package var stringValue: String? {
        guard self.type == .text, case .bytes(let bytes) = self.literalValue else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    var intervalValue: Interval? {
        guard self.type == .interval, case .int128(let packed) = self.literalValue else { return nil }
        return Interval(packed: packed)
    }

    /// The name of the function, if this is a call of a built-in function that takes a time zone.
    package var zonedFunctionName: String? {
        if case .external(let function) = self.kind, function.zones != nil { function.name } else { nil }
    }

    /// The largest difference between two offsets since 1970 of the zone that this call names.
    package var zoneSpreadMicroseconds: Int64? {
        guard case .external(let function) = self.kind, let name = self.arguments.compactMap(\.stringValue).last,
            let rules = function.zones?.rules(named: name)
        else { return nil }
        var period = rules.period(at: 0)
        var (lowest, highest) = (period.type.offset, period.type.offset)
        while period.end < Int32.max {
            period = rules.period(at: period.end)
            (lowest, highest) = (min(lowest, period.type.offset), max(highest, period.type.offset))
        }
        return Int64(highest - lowest) * 1_000_000
    }
}
