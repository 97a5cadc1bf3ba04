import CoreTypes
import ReferenceInterpreter

/// A generator of nested loops over mixed numbers and over collections that are large enough to have buffers.
///
/// A capital letter in a template stands for a form: `N` a number, `I` a small integer, `B` a condition, `L` a list, `M` a
/// map, `S` a set and `K` a key. Loops rebind `i` and `x`.
struct LoopGenerator {
    private var random: SplitMix64

    private static let leaves: [Character: [String]] = [
        "N": ["x", "x", "i", "i", "0", "3", "-7", "2.5", "-0.0"], "I": ["i", "i", "1", "2", "5"],
        "B": ["(< i 2)", "(= x i)", "nil"],
        "L": ["xs", "[1 2 3]", "[x i]", "(range i)", "long"], "M": ["{:a x \"bcd\" i}", "{}", "wide", "nil"],
        "S": ["(set)", "(set long)"],
        "K": ["i", "x", ":a", "\"bcd\"", "(* 1.0 i)", "(str i)"],
    ]

    private static let rare = [
        "9223372036854775807", "-9223372036854775807", "9007199254740993", "(sqrt -1)", "1.0e308", "nil", "\"a\"",
    ]

    private static let forms: [Character: [String]] = [
        "N": [
            "(+ N N)", "(- N N)", "(* N N)", "(/ N N)", "(+ N N N)", "(- N N N)", "(dec N)", "(- N 0)", "(abs N)",
            "(bit-and I (bit-not I))", "(bit-xor I (bit-or I I) N)", "(bit-shift-left I I)", "(sin N)",
            "(bit-shift-right (- I I) I)", "(unsigned-bit-shift-right (- I I) I)", "(or (max-by (lambda (x) N) L) 0)",
            "(sum (map-indexed (lambda (y x) (+ y N)) (take-while (lambda (x) B) (drop-while (lambda (x) B) L))))",
            "(sqrt N)", "(min N N)", "(max N N)",
            "(max N N N)", "(quot (- I I) I)", "(mod (- I I) 3)", "(rem I I)", "(if B N N)", "(nth L I N)",
            "(or (last L) N)", "(or (second L) 0)", "(get L I 0)",
            "(sum L)", "(sum (for (x L) N))", "(sum (map (lambda (x) N) L))", "(sum (filter (lambda (x) B) L))",
            "(count M)", "(count L)",
            "(sum (map (lambda ([x y]) (* N y)) (zip L L)))", "(reduce (lambda (t [x y]) (+ t y N)) N (zip L S))",
            "(or (get M :a) 1)",
            "(or (:bcd M) 1)", "(get M K 0)", "(let ((p [N N])) (- (second p) (first p)))",
            "(let ((p {:a N :b N})) (get p \"b\"))",
            "(letrec ((f (lambda (i t) (if (= i 0) t (f (- i 1) (+ t N)))))) (f 4 0))",
            "(match L ([a b] (+ a b)) (_ N))", "(match M ({:a a} a) (_ N))",
        ],
        "I": ["(mod (+ I I) 7)", "(if B I I)"],
        "B": [
            "(< N N)", "(<= N N)", "(> N N)", "(>= N N)", "(= N N)", "(not= N N)", "(not B)", "(or B B)",
            "(= (str I) (str I))", "(not= K K)",
            "(nil? (get M K))", "(empty? L)", "(contains? S K)", "(contains? M K)", "(= M M)", "(= S S)",
            "(any? (lambda ([x _y]) B) (zip L L))",
        ],
        "L": [
            "(for (i (range I)) N)", "(for (i (range I 6)) N)", "(for (i (range 9 I -4)) N)",
            "(filter (lambda (x) B) L)", "(append L N)", "(conj L N N)",
            "(rest L)", "(cons N L)", "(sort > L)", "(sort-by (lambda (x) (if B 1 0)) L)", "(distinct L)", "(vals M)",
            "(reduce (lambda (r i) (append r N)) L (range 4))",
            "(let ((r (conj L N))) (concat (conj r N) (conj r N) r))",
        ],
        "M": [
            "(assoc M K N)", "(dissoc M K)", "(merge M M)", "(frequencies L)", "{:z N :a N :bcd N}",
            "(reduce (lambda (m i) (assoc m K (+ (get m K 0) N))) M long)",
            "(reduce (lambda (m x) (if B m (update m K (lambda (v) (inc (or v 0)))))) M L)",
            "(let ((m (assoc M K N))) (nth [(assoc m K N) (assoc m K N) m] (mod i 3)))",
        ],
        "S": [
            "(conj S K)", "(set L)", "(reduce (lambda (s i) (conj s K)) S long)",
            "(let ((s (conj S K))) (nth [(conj s K) (conj s K) s] (mod i 3)))",
        ],
        "K": ["N", "[K K]", "{:k K}", "(+ 40 I)"],
    ]

    static func program(seed: UInt64) -> GeneratedProgram {
        var generator = LoopGenerator(random: SplitMix64(seed: seed))
        let body = generator.pick(["N", "N", "N", "B", "L", "M", "S"])
        // The handler is outside the loop, because native code ends at a `try`.
        let template = """
            (let ((xs [4 -1 0.5 7]) (long (range 35)) (wide (frequencies long)))
              [(for (x [2 -1.5 0]) (try (for (i (range 1 4)) \(body)) (catch e e))) long wide])
            """
        return GeneratedProgram(seed: seed, kind: .expression, text: generator.expand(template, depth: 3), lines: [])
    }

    private mutating func expand(_ template: String, depth: Int) -> String {
        template.map { letter in
            guard let leaves = Self.leaves[letter], let forms = Self.forms[letter] else { return String(letter) }
            if letter == "N", self.random.chance(percent: 4) { return self.pick(Self.rare) }
            if depth == 0 || depth < 3 && self.random.chance(percent: 30) { return self.pick(leaves) }
            return self.expand(self.pick(forms), depth: depth - 1)
        }.joined()
    }

    private mutating func pick(_ choices: [String]) -> String { choices[self.random.next(in: 0..<choices.count)] }
}
