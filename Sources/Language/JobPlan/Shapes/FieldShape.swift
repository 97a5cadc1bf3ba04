import FluentSyntax

/// The inferred type of a record value, precise enough to distinguish text from numbers and to detect missing fields.
package indirect enum FieldShape: Hashable, Sendable {
    case text
    case number
    /// A record or nested map, with the fields that occur in the sampled records.
    case fields([String: FieldShape])
    /// A list whose elements have this shape.
    case elements(FieldShape)
    /// A value that was nil in every sampled record.
    case missing
    /// A CSV record with a header, whose fields are all text.
    case row
    /// A list of strings, such as a CSV record without a header.
    case texts
    case unknown

    static func common(_ shapes: [FieldShape]) -> FieldShape {
        guard let first = shapes.first, shapes.allSatisfy({ $0 == first }) else { return .unknown }
        return first
    }

    /// This shape if it is a list, and otherwise unknown.
    fileprivate var asList: FieldShape {
        switch self {
        case .texts, .elements: self
        default: .unknown
        }
    }

    /// The shape of the elements of a sequence.
    var element: FieldShape {
        switch self {
        case .texts: .text
        case .elements(let element): element
        default: .unknown
        }
    }
}

extension Builtin {
    /// Returns the shape of the builtin's result for arguments of the given shapes, if known.
    func shape(for arguments: [FieldShape]) -> FieldShape {
        switch self {
        case .get, .nth, .first, .second, .last:
            switch arguments.first {
            case .row: self == .get ? .text : .unknown
            case .texts: .text
            case .elements(let element): element
            default: .unknown
            }
        case .rest, .reverse, .sort, .distinct: arguments.last?.asList ?? .unknown
        case .take, .drop, .filter: arguments.last?.asList ?? .unknown
        case .split: .texts
        case .str, .lower, .upper, .trim, .replace, .join, .substring, .format, .toJSON, .formatTime, .name,
            .unicodeNormalize, .padLeft, .padRight, .md5, .sha256, .base64Encode, .base64Decode, .urlEncode, .urlDecode:
            .text
        case .add, .subtract, .multiply, .divide, .quotient, .remainder, .modulo, .increment, .decrement, .absolute,
            .floor, .ceiling, .round, .squareRoot, .power, .count, .parseInt, .parseFloat, .sum, .mean, .countDistinct,
            .hash, .now, .addTime, .truncateTime:
            .number
        default: .unknown
        }
    }

    /// Whether all of the builtin's arguments must be numbers.
    var calculates: Bool {
        switch self {
        case .add, .subtract, .multiply, .divide, .quotient, .remainder, .modulo, .increment, .decrement, .absolute,
            .floor, .ceiling, .round, .squareRoot, .power:
            true
        default: false
        }
    }

    var compares: Bool {
        switch self {
        case .equal, .notEqual, .less, .lessOrEqual, .greater, .greaterOrEqual: true
        default: false
        }
    }

    /// Whether the builtin calls its first argument with each element of its second.
    var callsWithElements: Bool {
        switch self {
        case .map, .filter, .flatMap, .any, .all, .sortBy, .groupBy, .forEachCall, .partitionBy, .takeWhile, .dropWhile,
            .maxBy, .minBy:
            true
        default: false
        }
    }
}

extension FieldShape {
    /// Infers the record shape of the given source.
    ///
    /// `format` is the job's format, which applies if the source has none. `definitions` contains the definitions of
    /// globals.
    init(
        ofRecordsFrom source: Expression?,
        format: Expression?,
        isStream: Bool,
        _ definitions: [String: Expression]
    ) {
        self = .unknown
        var source = source
        if case .global(let name) = source?.kind { source = definitions[name] }
        guard case .connector(let name, _, let options) = source?.kind, name != "union" else { return }
        guard let format = options.first(where: { $0.name == "format" })?.value ?? format else {
            if !isStream, CallTraits(of: name).contains(.files) { self = .text }
            return
        }
        if case .connector("csv", _, let options) = format.kind {
            self = Self.record(ofCSV: options)
        } else if format.constant?.optionText == "csv" {
            self = Self.record(ofCSV: options)
        } else if format.constant?.optionText == "text" {
            self = .text
        }
    }

    private static func record(ofCSV options: [JobForm.Option]) -> FieldShape {
        let others = options.filter { !["format", "header", "separator", "recursive", "folders"].contains($0.name) }
            .map(\.name)
        // With `:types`, fields can have any shape.
        if others.contains("types") { return .unknown }
        switch options.first(where: { $0.name == "header" })?.value.constant {
        case .some(.boolean(true)): return .row
        case nil where !options.contains { $0.name == "header" }, .some(.boolean(false)), .some(.nil):
            // Other options may assign names to the fields.
            return others.isEmpty ? .texts : .unknown
        default: return .unknown
        }
    }
}
