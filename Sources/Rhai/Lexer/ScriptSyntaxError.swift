/// A syntax error and its position.
struct ScriptSyntaxError: Error {
    enum Cause: String {
        case badInput = "BadInput"
        case unexpectedEnd = "UnexpectedEOF"
        case unknownOperator = "UnknownOperator"
        case missingToken = "MissingToken"
        case malformedIndex = "MalformedIndexExpr"
        case malformedCapture = "MalformedCapture"
        case reserved = "Reserved"
        case mismatchedType = "MismatchedType"
        case expressionExpected = "ExprExpected"
        case propertyExpected = "PropertyExpected"
        case variableExpected = "VariableExpected"
        case variableUndefined = "VariableUndefined"
        case moduleUndefined = "ModuleUndefined"
        case duplicatedProperty = "DuplicatedProperty"
        case duplicatedVariable = "DuplicatedVariable"
        case switchIntegerAfterRange = "WrongSwitchIntegerCase"
        case switchDefaultNotLast = "WrongSwitchDefaultCase"
        case switchDefaultWithCondition = "WrongSwitchCaseCondition"
        case functionPlace = "WrongFnDefinition"
        case functionDuplicated = "FnDuplicatedDefinition"
        case functionNameMissing = "FnMissingName"
        case functionParametersMissing = "FnMissingParams"
        case functionParameterDuplicated = "FnDuplicatedParam"
        case functionBodyMissing = "FnMissingBody"
        case exportPlace = "WrongExport"
        case assignmentToConstant = "AssignmentToConstant"
        case assignmentTarget = "AssignmentToInvalidLHS"
        case tooDeep = "ExprTooDeep"
        case literalTooLarge = "LiteralTooLarge"
        case tooManyFunctions = "TooManyFunctions"
        case loopBreak = "LoopBreak"
    }

    let cause: Cause
    let text: String
    let position: ScriptPosition
    /// The exceeded limit, if any, as in `ScriptError.limit`.
    let limit: String?

    init(_ cause: Cause, _ text: String, _ position: ScriptPosition, limit: String? = nil) {
        self.limit = limit
        self.cause = cause
        self.text = text
        self.position = position
    }

    static func missing(_ token: String, _ purpose: String, _ position: ScriptPosition) -> ScriptSyntaxError {
        ScriptSyntaxError(.missingToken, "Expecting '\(token)' \(purpose)", position)
    }

    static func unexpected(_ token: ScriptToken, _ position: ScriptPosition) -> ScriptSyntaxError {
        ScriptSyntaxError(.badInput, "Unexpected '\(token.spelling)'", position)
    }

    static func reserved(_ word: String, _ position: ScriptPosition) -> ScriptSyntaxError {
        ScriptSyntaxError(.reserved, "'\(word)' is a reserved \(ReservedWords.isIdentifier(word) ? "keyword" : "symbol")", position)
    }

    static func endOfScript(_ position: ScriptPosition) -> ScriptSyntaxError {
        ScriptSyntaxError(.unexpectedEnd, "Script is incomplete", position)
    }
}
