//! Converts percentages to Envoy's `FractionalPercent`, for mirroring and fault injection.

use torii_ir::Percentage;
use torii_proto::envoy::r#type::v3::FractionalPercent;
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;

/// Converts a percentage to a fraction with the smallest denominator that preserves it.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the percentage is between 0 and 100"
)]
pub fn from_percentage(percentage: Percentage) -> FractionalPercent {
    let percentage = percentage.get();
    let scaled = |factor: f64, denominator: DenominatorType| FractionalPercent {
        numerator: (percentage * factor).round() as u32,
        denominator: denominator as i32,
    };
    if percentage.fract() == 0.0 {
        scaled(1.0, DenominatorType::Hundred)
    } else if (percentage * 100.0).fract() == 0.0 {
        scaled(100.0, DenominatorType::TenThousand)
    } else {
        scaled(10_000.0, DenominatorType::Million)
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;

    use super::from_percentage;

    fn fraction(percentage: f64) -> Option<(u32, DenominatorType)> {
        torii_ir::Percentage::new(percentage)
            .map(from_percentage)
            .map(|fraction| (fraction.numerator, fraction.denominator()))
    }

    #[test]
    fn uses_smallest_exact_denominator() {
        assert_eq!(fraction(1.0), Some((1, DenominatorType::Hundred)));
        assert_eq!(fraction(0.5), Some((50, DenominatorType::TenThousand)));
        assert_eq!(fraction(0.001), Some((10, DenominatorType::Million)));
        assert_eq!(fraction(250.0), Some((100, DenominatorType::Hundred)));
    }
}
