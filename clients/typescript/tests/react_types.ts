// What src/react.ts needs of React, for the type checker alone: so no package has to be fetched. The tests run the real one in Chromium.

export declare function useState<S>(initial: S): [S, (next: S | ((before: S) => S)) => void];
export declare function useEffect(effect: () => (() => void) | undefined, dependencies: readonly unknown[]): void;
export declare function useCallback<F>(callback: F, dependencies: readonly unknown[]): F;
