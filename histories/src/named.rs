//! Enums whose values have names, for the command line and for JSON.

/// Defines an enum with `ALL`, `name`, `summary`, `Display` and `FromStr`. The summary of a value also
/// documents it.
#[macro_export]
macro_rules! named_enum {
    (
        $(#[$attribute:meta])*
        pub enum $Enum:ident: $what:literal {
            $($Value:ident = $name:literal, $summary:literal;)*
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $Enum {
            $(#[doc = $summary] $Value,)*
        }

        impl $Enum {
            /// All values of this enum, in order.
            pub const ALL: [$Enum; [$($name),*].len()] = [$($Enum::$Value),*];

            /// The name of this value on the command line and in JSON.
            pub fn name(self) -> &'static str {
                match self {
                    $($Enum::$Value => $name,)*
                }
            }

            /// A description of this value in a few words.
            pub fn summary(self) -> &'static str {
                match self {
                    $($Enum::$Value => $summary,)*
                }
            }
        }

        impl std::fmt::Display for $Enum {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl std::str::FromStr for $Enum {
            type Err = rashomon_core::ParseError;

            fn from_str(name: &str) -> Result<$Enum, Self::Err> {
                $Enum::ALL.into_iter().find(|one| one.name() == name).ok_or_else(|| {
                    let names = $Enum::ALL.map($Enum::name).join(", ");
                    let message = format!("`{name}` is not {}; there are {names}", $what);
                    rashomon_core::ParseError(message)
                })
            }
        }
    };
}
