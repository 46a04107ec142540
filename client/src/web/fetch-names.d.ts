// The types of Connect need this name from the DOM library, which Node's types do not declare.
type HeadersInit = NonNullable<ConstructorParameters<typeof Headers>[0]>;
