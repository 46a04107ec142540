import { compileDeniedNames, findDeniedName } from "#server/session/denied-names.ts";
import { describe, expect, it } from "vitest";

const denied = compileDeniedNames();

describe("a denied name", () => {
  it.each([
    ["password", "password"],
    ["PassWord", "password"],
    ["old-password", "password"],
    ["userPassword2", "password"],
    ["pässword", "password"],
    ["ｐａｓｓｗｏｒｄ", "password"],
    ["credentials/password_hash", "password hash"],
    ["cardNumber", "card number"],
    ["payment/CARD-NUMBER", "card number"],
    ["card.number", "card number"],
    ["cvv2", "cvv"],
    ["userpassword", "password"],
    ["newPassword", "password"],
    ["confirm_password", "password"],
    ["hashed_password", "password"],
    ["redis_password", "password"],
    ["has/password", "password"],
    ["single_use_passcode", "passcode"],
    ["creditcard_number", "card number"],
    ["user_ssn", "ssn"],
    ["Card Security Code", "security code"],
  ])("is found as %j", (attribute, name) => {
    expect(findDeniedName(attribute, denied)).toBe(name);
  });

  it.each([
    "password_changed_at",
    "has_password",
    "haspassword",
    "mustChangePassword",
    "MUST_RESET_PASSWORD",
    "account/userHasPassword",
    "is_temporary_password",
    "force_change_pwd",
    "logged_in_with_password",
    "hasSSN",
    "requires_cvv",
    "has_private_key",
    "address_n",
    "bypass_code",
    "card_number_last4_hint",
    "theme",
    "ui_state/theme",
    "csrf_token",
    "className",
    "42",
    "日本",
    "__proto__",
  ])("is not found in %j", (attribute) => {
    expect(findDeniedName(attribute, denied)).toBeUndefined();
  });

  it("has no exceptions if the configuration lists it", () => {
    expect(findDeniedName("has_password", compileDeniedNames(["password"]))).toBe("password");
  });

  it("can be any name that the configuration lists", () => {
    expect(findDeniedName("home_iban", compileDeniedNames(["IBAN"]))).toBe("IBAN");
    expect(findDeniedName("password", compileDeniedNames([]))).toBeUndefined();
  });
});
