import FluentSyntax

/// A pass that rewrites a map function to take only the fields that it reads, instead of the whole record.
///
/// It applies if every use of the record is `(get record FIELD)`, `(get record FIELD DEFAULT)` or `(:field record)`
/// with constant field names and defaults.
struct FieldProjection {
    let function: MapFunction
    let rewrite: Rewrite

    init(_ map: WholeMap, format: RecordFormat) {
        switch format {
        case .json:
            break
        case .csv(let dialect) where dialect.hasHeader:
            break
        case .text, .bytes, .csv, .stored, .typed:
            self.function = MapFunction(whole: map)
            self.rewrite = Rewrite(
                .projection,
                isApplied: false,
                "records of format \(format.name) have no named fields"
            )
            return
        }
        var finder = FieldFinder(map)
        let body = finder.rewritten(map.closure.lambda.body)
        if let use = finder.wholeUse {
            self.function = MapFunction(whole: map)
            self.rewrite = Rewrite(.projection, isApplied: false, "the whole record is used", at: use)
            return
        }
        let key = map.key.map { [$0] } ?? []
        let lambda = map.closure.lambda.with(parameters: key + finder.parameters, body: body)
        self.function = MapFunction(
            closure: map.closure.with(lambda: lambda.recaptured(keeping: map.closure.lambda.captured)),
            takesKey: map.takesKey,
            fields: finder.fields,
            whole: map
        )
        let names = finder.fields.map(\.name).joined(separator: ", ")
        let reason = finder.fields.isEmpty ? "no field is read" : "only these fields are decoded: \(names)"
        self.rewrite = Rewrite(.projection, isApplied: true, reason)
    }
}

extension RecordFormat {
    /// Returns this format with its required columns set to the fields that `map` reads without a default.
    ///
    /// This applies even if `map` also uses the whole record.
    func requiringFields(of map: WholeMap) -> RecordFormat {
        guard case .csv(var dialect) = self, dialect.hasHeader else { return self }
        dialect.requiredNames = map.namedFields.filter { !$0.isOptional }.map(\.name)
        return .csv(dialect)
    }
}

extension WholeMap {
    /// The fields that the function reads by name, even if it also uses the whole record.
    var namedFields: [ProjectedField] {
        var finder = FieldFinder(self)
        _ = finder.rewritten(self.closure.lambda.body)
        return finder.fields
    }

    /// The fields that the map reads without a default, including the first field of each `get-in` path.
    var expectedFields: [ProjectedField] {
        var finder = FieldFinder(self)
        finder.includesPaths = true
        _ = finder.rewritten(self.closure.lambda.body)
        return finder.fields.filter { !$0.isOptional }
    }
}

/// A rewriter that replaces field reads with parameters.
private struct FieldFinder {
    private let record: Variable
    private var nextID: Int
    private(set) var fields: [ProjectedField] = []
    private(set) var parameters: [Variable] = []
    private(set) var wholeUse: SourceRange?

    /// Whether a `get-in` call is treated as a read of the first field in its path.
    ///
    /// If so, only the collected fields are valid, and the rewritten expression must be discarded.
    var includesPaths: Bool = false

    init(_ map: WholeMap) {
        self.record = map.record
        self.nextID = map.closure.lambda.largestVariableID + 1
    }

    mutating func rewritten(_ expression: Expression) -> Expression {
        let path = self.includesPaths ? FieldRead(path: expression, of: self.record) : nil
        if let read = path ?? FieldRead(expression, of: self.record) {
            return Expression(.variable(self.parameter(for: read, at: expression.range)), range: expression.range)
        }
        if case .variable(self.record) = expression.kind {
            self.wholeUse = self.wholeUse ?? expression.range
            return expression
        }
        return expression.mapChildren { self.rewritten($0) }
    }

    /// Returns the parameter for a field read.
    ///
    /// A field that is read with two different defaults gets two parameters.
    private mutating func parameter(for read: FieldRead, at range: SourceRange) -> Variable {
        let known = self.fields.firstIndex { $0.name == read.name && $0.absentValue == read.absentValue }
        if let known {
            if read.isOptional { self.fields[known].isOptional = true }
            return self.parameters[known]
        }
        let variable = Variable(id: self.nextID, name: read.name)
        self.nextID += 1
        self.fields.append(
            ProjectedField(
                name: read.name,
                absentValue: read.absentValue,
                isOptional: read.isOptional,
                range: range
            )
        )
        self.parameters.append(variable)
        return variable
    }
}

/// A field read such as `(get record :field)`, or an equivalent form.
struct FieldRead {
    let name: String
    let absentValue: Constant

    /// Whether the program gives a default for the field.
    let isOptional: Bool

    init?(_ expression: Expression, of record: Variable) {
        switch expression.kind {
        case .builtin(.get, let arguments):
            self.init(record, arguments[0], field: arguments[1], absent: arguments.dropFirst(2).first)
        case .call(let function, let arguments) where (1...2).contains(arguments.count):
            guard case .constant(.keyword) = function.kind else { return nil }
            self.init(record, arguments[0], field: function, absent: arguments.dropFirst().first)
        default:
            return nil
        }
    }

    /// Recognises `(get-in record [FIELD …])`.
    init?(path expression: Expression, of record: Variable) {
        guard case .builtin(.getIn, let arguments) = expression.kind else { return nil }
        let field: Expression? =
            switch arguments[1].kind {
            case .constant(.list(let path)): path.first.map { Expression(.constant($0), range: arguments[1].range) }
            case .list(let path): path.first
            default: nil
            }
        guard let field else { return nil }
        self.init(record, arguments[0], field: field, absent: arguments.dropFirst(2).first)
    }

    private init?(_ record: Variable, _ map: Expression, field: Expression, absent: Expression?) {
        guard case .variable(record) = map.kind, case .constant(let constant) = field.kind else { return nil }
        switch constant {
        case .keyword(let name): self.name = name
        case .string(let bytes):
            guard let name = String(validating: bytes, as: UTF8.self) else { return nil }
            self.name = name
        default: return nil
        }
        self.isOptional = absent != nil
        guard let absent else {
            self.absentValue = .nil
            return
        }
        guard case .constant(let value) = absent.kind else { return nil }
        self.absentValue = value
    }
}
