/// The body of a function in the text form of LLVM IR, in which values and addresses are 64-bit integers.
final class IRWriter {
    /// The name of a value, or a literal.
    typealias Operand = String
    typealias Label = String

    private(set) var text: String = ""
    private var nameCount: Int = 0

    func line(_ line: String) { self.text += line + "\n" }

    func makeLabel() -> Label {
        self.nameCount += 1
        return "n\(self.nameCount)"
    }

    /// Writes an instruction, and returns its result.
    func callAsFunction(_ instruction: String) -> Operand {
        let name: Operand = "%" + self.makeLabel()
        self.line("\(name) = \(instruction)")
        return name
    }

    /// Writes an operation on two integers.
    func callAsFunction(_ operation: String, _ left: Operand, _ right: some CustomStringConvertible) -> Operand {
        self("\(operation) i64 \(left), \(right)")
    }

    func select(_ condition: Operand, _ first: Operand, _ second: Operand) -> Operand {
        self("select i1 \(condition), i64 \(first), i64 \(second)")
    }

    func begin(_ label: Label) { self.line("\(label):") }

    func jump(_ label: Label) { self.line("br label %\(label)") }

    func branch(_ condition: Operand, _ then: Label, else otherwise: Label) {
        self.line("br i1 \(condition), label %\(then), label %\(otherwise)")
    }

    /// Continues if a likely condition holds.
    func require(_ condition: Operand, else otherwise: Label) {
        let label: Label = self.makeLabel()
        self.line("br i1 \(condition), label %\(label), label %\(otherwise), !prof !0")
        self.begin(label)
    }

    /// Writes code that ends with a jump, and continues at the label with which that code gives up.
    func attempt(_ body: (_ otherwise: Label) -> Void) {
        let label: Label = self.makeLabel()
        body(label)
        self.begin(label)
    }

    func pointer(_ address: Operand) -> Operand { self("inttoptr i64 \(address) to ptr") }

    func load(_ pointer: Operand, _ offset: Int) -> Operand {
        self("load i64, ptr \(self("getelementptr i8, ptr \(pointer), i64 \(offset)"))")
    }

    func store(_ value: Operand, _ pointer: Operand, _ offset: Int) {
        self.line("store i64 \(value), ptr \(self("getelementptr i8, ptr \(pointer), i64 \(offset)"))")
    }

    /// Writes `add`, `sub` or `mul`, which jumps to `overflow` if the result does not fit.
    func checked(_ operation: String, _ left: Operand, _ right: Operand, overflow: Label) -> Operand {
        let pair: Operand = self("call {i64, i1} @llvm.s\(operation).with.overflow.i64(i64 \(left), i64 \(right))")
        self.require(self("xor i1 \(self("extractvalue {i64, i1} \(pair), 1")), true"), else: overflow)
        return self("extractvalue {i64, i1} \(pair), 0")
    }

    static let declarations: String = """
        declare {i64, i1} @llvm.sadd.with.overflow.i64(i64, i64)
        declare {i64, i1} @llvm.ssub.with.overflow.i64(i64, i64)
        declare {i64, i1} @llvm.smul.with.overflow.i64(i64, i64)
        declare double @llvm.sqrt.f64(double)
        !0 = !{!"branch_weights", i32 100, i32 1}
        """
}

/// The two words of a ``Value`` in LLVM IR.
struct IRValue {
    let bits: IRWriter.Operand
    let meta: IRWriter.Operand
}

extension IRValue {
    init(_ value: Value) { self.init(bits: "\(value.integer)", meta: "\(value.meta)") }

    init(_ tag: Value.Tag, _ bits: IRWriter.Operand, count: Int = 0) {
        self.init(bits: bits, meta: "\(Value(tag, bits: 0, count: count).meta)")
    }
}

extension IRWriter {
    subscript(values: Operand, index: Int) -> IRValue {
        get { IRValue(bits: self.load(values, 16 * index), meta: self.load(values, 16 * index + 8)) }
        set {
            self.store(newValue.bits, values, 16 * index)
            self.store(newValue.meta, values, 16 * index + 8)
        }
    }

    func tag(_ value: IRValue) -> Operand { self("and", value.meta, 255) }

    func count(_ value: IRValue) -> Operand { self("lshr", value.meta, 16) }

    func has(_ value: IRValue, _ tag: Value.Tag) -> Operand {
        self("icmp eq", Value(tag, bits: 0).isScalar ? value.meta : self.tag(value), tag.rawValue)
    }

    func require(_ values: [IRValue], are tag: Value.Tag, else otherwise: Label) {
        for value in values { self.require(self.has(value, tag), else: otherwise) }
    }

    func requireNoStream(_ value: IRValue, else otherwise: Label) {
        self.require(self("icmp ne", self.tag(value), Value.Tag.stream.rawValue), else: otherwise)
    }

    func isFalse(_ value: IRValue) -> Operand {
        let isFalse: Operand = self("and i1 \(self.has(value, .boolean)), \(self("icmp eq", value.bits, 0))")
        return self("or i1 \(self("icmp eq", self.tag(value), 0)), \(isFalse)")
    }

    func boolean(_ condition: Operand) -> IRValue { IRValue(.boolean, self("zext i1 \(condition) to i64")) }

    func address(of index: Operand, in list: IRValue) -> Operand { self("add", list.bits, self("shl", index, 4)) }

    func element(_ index: Operand, of list: IRValue, else outside: Label) -> IRValue {
        self.require(self("icmp ult", index, self.count(list)), else: outside)
        return self[self.pointer(self.address(of: index, in: list)), 0]
    }

    /// Returns a float, or an integer that a float represents exactly, as a `double`.
    func float(_ value: IRValue, else otherwise: Label) -> Operand {
        let (start, end): (Label, Label) = (self.makeLabel(), self.makeLabel())
        let (other, converted): (Label, Label) = (self.makeLabel(), self.makeLabel())
        self.branch(self.has(value, .float), start, else: other)
        self.begin(start)
        let float: Operand = self("bitcast i64 \(value.bits) to double")
        self.jump(end)
        self.begin(other)
        self.require([value], are: .integer, else: otherwise)
        self.branch(self("icmp ule", self("add", value.bits, 1 << 53), 1 << 54), converted, else: otherwise)
        self.begin(converted)
        let integer: Operand = self("sitofp i64 \(value.bits) to double")
        self.jump(end)
        self.begin(end)
        return self("phi double [\(float), %\(start)], [\(integer), %\(converted)]")
    }

    func value(ofFloat float: Operand) -> IRValue { IRValue(.float, self("bitcast double \(float) to i64")) }
}
