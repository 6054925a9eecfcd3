internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarblePostgresValues
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import MarbleSQLSyntax

internal import enum MarblePostgresValues.SQLState

extension WireError {
    /// Classifies an error of any module by its diagnosis, or else by its reason, or else by its status code.
    init(_ error: any Error) {
        if let own = error as? WireError {
            self = own
            return
        }
        let status = error as? FlightError ?? (error as? SQLError)?.status
        let answer = EngineError(answering: status ?? error)
        let state =
            status?.diagnosis?.condition.map(ErrorStates.state)
            ?? ErrorStates.byReason[answer.reason]
        self.init(state ?? ErrorStates.state(of: answer.code), answer.message)
    }

    /// The same with the kind of a missing or existing object, which only the statement shows.
    init(_ error: any Error, of kind: StatementKind) {
        let general = WireError(error)
        let refined: SQLState? =
            switch (general.state, kind) {
            case (.duplicateObject, .createSchema): .duplicateSchema
            case (.undefinedObject, .dropSchema): .invalidSchemaName
            case (.duplicateObject, .createView), (.duplicateObject, .createMaterializedView),
                (.duplicateObject, .createIndex), (.duplicateObject, .createSequence):
                .duplicateTable
            case (.undefinedObject, .dropView), (.undefinedObject, .dropMaterializedView),
                (.undefinedObject, .dropSequence):
                .undefinedTable
            default: nil
            }
        self = refined.map { WireError($0, general.message) } ?? general
    }
}

private enum ErrorStates {
    static let byReason: [ErrorReason: SQLState] = [
        .conflict: .serializationFailure, .tableAltered: .serializationFailure,
        .tableNotFound: .undefinedTable, .tableExists: .duplicateTable,
        .schemaMismatch: .datatypeMismatch, .duplicateKey: .uniqueViolation,
        .checkViolation: .checkViolation, .notNullViolation: .notNullViolation,
        .invalidValue: .invalidTextRepresentation, .sequenceExhausted: .sequenceLimitExceeded,
        .objectInUse: .dependentObjectsStillExist, .changesUnavailable: .snapshotTooOld,
        .syntaxError: .syntaxError, .transactionNotFound: .transactionRollback,
        .readOnlyTransaction: .readOnlyTransaction, .diskFull: .diskFull,
        .outOfMemory: .outOfMemory,
        // Programs retry after any error of class 40, which rules out 40003.
        .outcomeUnknown: .transactionResolutionUnknown,
    ]

    static func state(of condition: SQLDiagnosis.Condition) -> SQLState {
        switch condition {
        case .undefinedColumn: .undefinedColumn
        case .undefinedFunction: .undefinedFunction
        case .undefinedType, .undefinedSetting: .undefinedObject
        case .undefinedSchema: .invalidSchemaName
        case .undefinedAlias: .undefinedTable
        case .undefinedSavepoint: .invalidSavepoint
        case .ambiguousColumn: .ambiguousColumn
        case .duplicateColumn: .duplicateColumn
        case .grouping: .groupingError
        case .unbound: .invalidStatement
        case .numberOutOfRange: .numericValueOutOfRange
        case .malformedTime: .invalidDatetimeFormat
        case .timeOutOfRange: .datetimeFieldOverflow
        case .cardinality: .cardinalityViolation
        case .invalidInput: .invalidParameterValue
        case .impossibleCast: .cannotCoerce
        }
    }

    static func state(of code: EngineError.Code) -> SQLState {
        switch code {
        case .cancelled, .deadlineExceeded: .queryCanceled
        case .invalidArgument: .invalidStatement
        case .notFound: .undefinedObject
        case .alreadyExists: .duplicateObject
        case .permissionDenied: .insufficientPrivilege
        case .resourceExhausted: .insufficientResources
        case .failedPrecondition: .objectNotInPrerequisiteState
        case .aborted: .transactionRollback
        case .outOfRange: .dataException
        case .unimplemented: .featureNotSupported
        case .unavailable: .cannotConnectNow
        case .dataLoss: .dataCorrupted
        case .unauthenticated: .invalidAuthorization
        case .unknown, .internal: .internalError
        }
    }
}
