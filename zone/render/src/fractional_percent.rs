//! Converts percentages to Envoy's `FractionalPercent`, for mirroring and fault injection.

use torii_proto::envoy::r#type::v3::FractionalPercent;
use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;

/// Converts a percentage to a fraction with the smallest denominator that preserves it. Returns
/// `None` for zero, negative and NaN values (policies §4.3).
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the percentage is between 0 and 100"
)]
pub(crate) fn from_percentage(percentage: f64) -> Option<FractionalPercent> {
    if percentage.is_nan() || percentage <= 0.0 {
        return None;
    }
    let percentage = percentage.min(100.0);
    let scaled = |factor: f64, denominator: DenominatorType| FractionalPercent {
        numerator: (percentage * factor).round() as u32,
        denominator: denominator as i32,
    };
    Some(if percentage.fract() == 0.0 {
        scaled(1.0, DenominatorType::Hundred)
    } else if (percentage * 100.0).fract() == 0.0 {
        scaled(100.0, DenominatorType::TenThousand)
    } else {
        scaled(10_000.0, DenominatorType::Million)
    })
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::r#type::v3::fractional_percent::DenominatorType;

    use super::from_percentage;

    fn fraction(percentage: f64) -> Option<(u32, DenominatorType)> {
        from_percentage(percentage).map(|fraction| (fraction.numerator, fraction.denominator()))
    }

    #[test]
    fn uses_smallest_exact_denominator() {
        assert_eq!(fraction(1.0), Some((1, DenominatorType::Hundred)));
        assert_eq!(fraction(0.5), Some((50, DenominatorType::TenThousand)));
        assert_eq!(fraction(0.001), Some((10, DenominatorType::Million)));
        assert_eq!(fraction(250.0), Some((100, DenominatorType::Hundred)));
    }

    #[test]
    fn non_positive_percentage_is_none() {
        assert_eq!(fraction(0.0), None);
        assert_eq!(fraction(-1.0), None);
        assert_eq!(fraction(f64::NAN), None);
    }
}
